"""Scenarios: the example applications, unedited, lose each node in turn under load through their routes."""

import re
import shutil
import subprocess
import time
from pathlib import Path

from guest import eventually
from load import Load

DEPLOY = Path(__file__).resolve().parents[3] / "deploy"
# Seconds for which a file that was not synced may be lost.
UPLOAD_AGE = 2


class Application:
    def __init__(self, cluster):
        self.cluster = cluster
        self.project = cluster.laptop / self.name
        shutil.copytree(DEPLOY / self.name, self.project, dirs_exist_ok=True)
        subprocess.run("git init --quiet && git add --all", shell=True, cwd=self.project, check=True)
        cluster.load_images(*self.images)

    def http(self, guest, path, *options, timeout=30):
        cookies = self.cluster.scratch / f"{self.name}.cookies"
        command = ["curl", "-fsS", "--noproxy", "*", "--connect-timeout", "2", "--max-time", str(timeout)]
        command += ["-b", cookies, "-c", cookies, "--connect-to", f"::{guest.address}:", *options]
        done = subprocess.run([*command, f"http://{self.name}.test/{path}"], capture_output=True, check=False)
        assert done.returncode == 0, done.stderr
        return done.stdout.decode()

    def deploy(self, **environment):
        files = "-c compose.yaml -c compose.routes.yaml"
        command = f"stack deploy {files} {self.name}"
        self.cluster.shoal(command, cwd=self.project, context="laptop", **environment)

    def files(self, service, directory):
        """Returns the rows whose upload is complete. Each has one line, or zeros if a power cut lost it."""
        script = f"cat {directory}/row*"
        return re.findall(r"row\d+", self.cluster.shoal(f"exec {self.name}_{service} sh -c '{script}'"))


class Shop(Application):
    name, images, volume_count = "shop", ("nginx", "python", "postgres", "redis"), 3

    def install(self):
        """Its volumes are replicated from their first start, and when the deployment ends."""
        self.cluster.shoal("swarm update --volume-replication on")
        self.deploy(SHOP_HOST="shop.test", SHOP_TLS="off")
        check_protected(self)

    def write(self, guest, row):
        self.http(guest, f"products/row{row}", "-X", "PUT", "--data-binary", f"row{row}\n", timeout=10)

    def rows(self):
        return self.http(self.cluster.guests[0], "products").split()

    def uploads(self):
        return self.files("web", "/uploads")


class WordPress(Application):
    name, images, volume_count = "wordpress", ("nginx", "wordpress-fpm", "wordpress-db"), 3

    def install(self):
        """Its volumes are converted after they have data."""
        route = 'services: {nginx: {x-routes: ["wordpress.test:8080,tls=off"]}}'
        (self.project / "compose.routes.yaml").write_text(route)
        self.deploy()
        guest = self.cluster.guests[0]
        eventually(self.http, guest, "wp-admin/install.php")
        form = "weblog_title=Blog&user_name=ada&admin_password=x&admin_password2=x&admin_email=a@example.test"
        self.http(guest, "wp-admin/install.php?step=2", "-d", form, timeout=300)
        eventually(self.http, guest, "wp-login.php", "-d", "log=ada&pwd=x")
        self.nonce = eventually(self.http, guest, "wp-admin/admin-ajax.php?action=rest-nonce")
        self.cluster.shoal("swarm update --volume-replication on")

    def write(self, guest, row):
        headers = [f"-HX-WP-Nonce: {self.nonce}", "-HContent-Type: text/plain"]
        headers.append(f"-HContent-Disposition: attachment; filename=row{row}.txt")
        reply = self.http(guest, "?rest_route=/wp/v2/media", *headers, "--data-binary", f"row{row}\n")
        assert f"row{row}.txt" in reply, reply

    def rows(self):
        client = "mariadb -h127.0.0.1 -uwordpress -pexample -BN wordpress"
        return self.cluster.shoal(f"exec wordpress_db {client} -e 'select post_title from wp_posts'").split()

    def uploads(self):
        return self.files("wordpress", "/var/www/html/wp-content/uploads/*/*")


def check_protected(app):
    states = {name: row["Replication"] for name, row in app.cluster.volumes().items()}
    assert list(states.values()) == ["in sync"] * app.volume_count, states


def wait_until_protected(app):
    app.cluster.wait_for_nodes()
    eventually(check_protected, app, timeout=900)


def lose_node(app, load, guest, cuts):
    """Without a guest, the node is the witness. `cuts` has the times of the power cuts."""
    cluster, start = app.cluster, time.monotonic()
    print(f"{app.name} loses {guest.name if guest else 'the witness'}", end=" ... ", flush=True)
    if guest:
        cuts.append(start)
        cluster.cut_power(guest)
        load.wait_for_writes()
        cluster.power_on(guest)
    else:
        cluster.witness.cut_power()
        load.wait_for_writes()
        cluster.witness.power_on()
    wait_until_protected(app)
    load.wait_for_writes()
    written = {f"row{row}": at for row, at in dict(load.acknowledged).items()}
    lost_rows = written.keys() - eventually(app.rows)
    lost_uploads = written.keys() - eventually(app.uploads)
    too_old = {name for name in lost_uploads if all(abs(cut - written[name]) > UPLOAD_AGE for cut in cuts)}
    assert not lost_rows, f"lost rows: {lost_rows}"
    assert not too_old, f"lost uploads: {too_old}"
    pause = load.longest_pause(start)
    print(f"ok; longest pause {pause:.0f} s; {len(written)} rows, {len(lost_uploads)} recent uploads lost")


def run(cluster, application):
    app = application(cluster)
    app.install()
    wait_until_protected(app)
    load, cuts = Load(cluster.guests, app.write, pacing=1), []
    load.wait_for_writes()
    for guest in (*cluster.guests, None, *cluster.guests):
        lose_node(app, load, guest, cuts)
    load.stop()
    cluster.remove_stack(app.name)
    cluster.shoal("swarm update --volume-replication off")
