# shellcheck shell=sh
# bank.sh postgres|mariadb|sqlite ACTION: runs in the database's container. Every transaction leaves the sum of all balances at 0.
set -eu

tablespace=''
case $1 in
  postgres)
    sql() { psql -qAt -v ON_ERROR_STOP=1; }
    # restic reads /data/15/base, then /data/15/gate, and then the WAL and this tablespace.
    prepare() { mkdir /data/later && echo "create tablespace later location '/data/later';" | sql; }
    check() { pg_amcheck --install-missing --heapallindexed --schema public; }
    checkpoint() { echo 'checkpoint;'; }
    tablespace='tablespace later'
    ;;
  mariadb)
    sql() { { echo 'create database if not exists bank; use bank;' && cat; } | mariadb --skip-column-names; }
    # InnoDB then flushes pages and advances its checkpoint continuously, with direct I/O.
    prepare() { echo 'set global innodb_max_dirty_pages_pct = 0;' | sql; }
    check() { [ "$(echo 'check table accounts, transfers, loans, savings;' | sql | cut -f4 | uniq)" = OK ]; }
    # Locking the tables of another session's transaction could deadlock.
    checkpoint() { echo "flush tables $1 for export; unlock tables;"; }
    ;;
  sqlite)
    sql() { sqlite3 -bail -cmd '.timeout 60000' /data/bank.db; }
    prepare() { echo 'pragma journal_mode = wal;' | sql; }
    check() { [ "$(echo 'pragma integrity_check;' | sql)" = ok ]; }
    checkpoint() { echo 'pragma wal_checkpoint(truncate);'; }
    ;;
esac

case $2 in
  ping) echo 'select 1;' | sql ;;
  create)
    prepare
    sql <<SQL
create table accounts (id int primary key, balance int, padding text);
insert into accounts with recursive n (id) as (select 0 union all select id + 1 from n where id < 499)
  select id, 0, '$(printf %0500d 0)' from n;
create table transfers (id int primary key);
create table loans (balance int);
create table savings (balance int) $tablespace;
$(checkpoint accounts)
SQL
    ;;
  # Writes until /tmp/stop exists, at a rate that leaves the CPU to the daemons.
  load)
    n=0
    while [ ! -e /tmp/stop ]; do
      n=$((n + 1))
      echo "begin; insert into transfers values ($n);
        update accounts set balance = balance - $n where id = $((n * 37 % 500));
        update accounts set balance = balance + $n where id = $((n * 101 % 500)); commit;"
      if [ $((n % 20)) = 0 ]; then checkpoint accounts,transfers; fi
      usleep 20000
    done | sql
    ;;
  lend) echo "begin; insert into loans values (-100); insert into savings values (100); commit; $(checkpoint loans,savings)" | sql ;;
  transfers) echo 'select count(*) from transfers;' | sql ;;
  loans) echo 'select count(*) from loans;' | sql ;;
  balance)
    check
    echo 'select sum(balance) from (select balance from accounts union all select balance from loans
      union all select balance from savings) as balances;' | sql
    ;;
  *) exit 2 ;;
esac
