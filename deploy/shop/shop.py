"""A small shop. Usage: shop.py web|worker|migrate

PUT /products/NAME  stores the body as the product's picture, which nginx serves at /media/NAME
GET /products       lists the products, with the size of each picture once the worker has read it
GET /stats          counts the uploads (in Redis) and the runs of the migration (in PostgreSQL)
"""

import os
import re
import sys
from contextlib import closing, suppress
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

# These are installed only in the image.
import psycopg2  # type: ignore[import, unused-ignore]
import redis  # type: ignore[import, unused-ignore]

UPLOADS = Path("/uploads")
PASSWORD = Path("/run/secrets/db_password").read_text().strip()
REDIS = redis.from_url(os.environ["REDIS_URL"], decode_responses=True, socket_timeout=15)


def sql(statement: str, *values: object) -> list[tuple[object, ...]]:
    """Runs a statement in its own transaction, and returns its rows."""
    with closing(psycopg2.connect(password=PASSWORD)) as db, db, db.cursor() as cursor:
        cursor.execute(statement, values)
        return list(cursor) if cursor.description else []


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        match self.path:
            case "/healthz":
                self.respond("ok\n")
            case "/products":
                rows = sql("select name, coalesce(size::text, 'pending') from products order by name")
                self.respond("".join(f"{name} {size}\n" for name, size in rows))
            case "/stats":
                [(migrations,)] = sql("select count(*) from migrations")
                self.respond(f"uploads {REDIS.get('uploads') or 0}\nmigrations {migrations}\n")
            case _:
                self.send_error(HTTPStatus.NOT_FOUND)

    def do_PUT(self) -> None:
        product = re.fullmatch(r"/products/(\w[\w.-]*)", self.path)
        if not product:
            self.send_error(HTTPStatus.NOT_FOUND)
            return
        name = product[1]
        (UPLOADS / name).write_bytes(self.rfile.read(int(self.headers.get("Content-Length", 0))))
        sql("insert into products values (%s) on conflict (name) do update set size = null", name)
        REDIS.pipeline().incr("uploads").lpush("queue", name).execute()
        self.respond(f"/media/{name}\n")

    def respond(self, text: str) -> None:
        body = text.encode()
        self.send_response(HTTPStatus.OK)
        self.send_header("Content-Type", "text/plain; charset=utf-8")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


def work() -> None:
    while True:
        # A job stays in the queue until it is done, so that it survives a crash.
        if name := REDIS.brpoplpush("queue", "queue", timeout=5):
            # A restore of the uploads can leave a job without its file.
            with suppress(FileNotFoundError):
                sql("update products set size = %s where name = %s", (UPLOADS / name).stat().st_size, name)
            REDIS.lrem("queue", 1, name)


def migrate() -> None:
    sql("""
        create table if not exists products (name text primary key, size bigint);
        create table if not exists migrations (ran_at timestamptz);
        insert into migrations values (now())
    """)


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["web"]:
            ThreadingHTTPServer(("", 8000), Handler).serve_forever()
        case ["worker"]:
            work()
        case ["migrate"]:
            migrate()
        case _:
            sys.exit(__doc__)
