"""The table of app servers. A new one is a row here and, if none of apps/ fits, a small app.

`command`, `build`, `files` and `environment` can use {port} (of the server, on 127.0.0.1), {folder} (its own, empty except for
`files`) and {apps} (a copy of apps/, shared by all). A command with {folder}/socket listens on that instead of a port. Each
server closes idle connections after IDLE seconds, if that is configurable.
"""
from dataclasses import dataclass, field
from signal import SIGHUP, SIGUSR1

from checks import RENEWAL_CLIENTS

IDLE = 2
PHP = "/usr/lib/apache2/modules/libphp8.2.so"


@dataclass(frozen=True)
class Server:
    name: str
    needs: str  # programs and files, those of Debian's packages (scripts/bootstrap apps)
    command: str  # as in a shell, without one
    files: dict = field(default_factory=dict)  # name: text, made in {folder}
    environment: dict = field(default_factory=dict)
    build: str = ""  # once, before any instance starts
    closes_idle: tuple = (IDLE, IDLE + 1)  # seconds between which it closes an idle connection; None: it keeps none, or for long
    renew: int = 0  # the signal on which it replaces its processes; 0: it has none
    # It loses requests while it replaces its processes, also without a proxy, and an old process may continue while its
    # connections are busy.
    renews_badly: bool = False
    keeps_escapes: bool = False  # it leaves escapes of reserved characters, such as %2F, in the path for the app to decode
    protocol: str = "http1"  # `app.protocol` of ringside


PYTHON = "/usr/bin/python3"  # Debian's, which has Debian's modules
MODULES = "/usr/lib/python3/dist-packages"
WSGI = "--chdir {apps} --bind 127.0.0.1:{port} --workers 3 --keep-alive " + str(IDLE)

APACHE = f"""
ServerRoot {{folder}}
DefaultRuntimeDir {{folder}}
PidFile {{folder}}/pid
ErrorLog /dev/stderr
ServerName localhost
Listen 127.0.0.1:{{port}}
LoadModule mpm_prefork_module /usr/lib/apache2/modules/mod_mpm_prefork.so
LoadModule authz_core_module /usr/lib/apache2/modules/mod_authz_core.so
LoadModule alias_module /usr/lib/apache2/modules/mod_alias.so
LoadModule php_module {PHP}
User nobody
Group nogroup
StartServers 5
MaxRequestWorkers 5
KeepAliveTimeout {IDLE}
AliasMatch ^/ {{apps}}/index.php
<Directory {{apps}}>
  SetHandler application/x-httpd-php
</Directory>
"""

LIGHTTPD = f"""
server.port = {{port}}
server.bind = "127.0.0.1"
server.document-root = "{{apps}}"
server.modules = ("mod_rewrite", "mod_fastcgi")
server.max-keep-alive-idle = {IDLE}
url.rewrite-once = ("^/" => "/index.php")
fastcgi.server = (".php" => ((
  "bin-path" => "/usr/bin/php-cgi",
  "socket" => "{{folder}}/php",
  "max-procs" => 1,
  "bin-environment" => ("PHP_FCGI_CHILDREN" => "3")
)))
"""

YAWS = f"""
logdir = {{folder}}
ebin_dir = {{apps}}
keepalive_timeout = {IDLE * 1000}
<server localhost>
  port = {{port}}
  listen = 127.0.0.1
  docroot = {{apps}}
  access_log = false
  partial_post_size = 65536
  appmods = </, echo_app>
</server>
"""

# A worker of Puma 5.6.5 whose threads are all busy polls its listener before a response on a kept connection. If the worker closes the
# listener at that moment, because it stops, the response is a bare 500. So it has more threads than `renewal` has clients.
PUMA = f"""
bind 'tcp://127.0.0.1:{{port}}'
rackup '{{apps}}/config.ru'
workers 2
threads 1, {RENEWAL_CLIENTS + 2}
persistent_timeout {IDLE}
"""

UNICORN = """
listen '127.0.0.1:{port}'
worker_processes 3
"""

JETTY = ":".join(f"/usr/share/java/{jar}.jar" for jar in ("jetty9-server", "jetty9-http", "jetty9-io", "jetty9-util", "servlet-api"))

SERVERS = [
    Server("Gunicorn, sync", "gunicorn", f"gunicorn {WSGI} wsgi", renew=SIGHUP, closes_idle=None),
    Server("Gunicorn, gthread", "gunicorn", f"gunicorn {WSGI} --worker-class gthread --threads 4 wsgi", renew=SIGHUP),
    Server("Gunicorn, gthread, unix socket", "gunicorn",
           f"gunicorn {WSGI.replace('127.0.0.1:{port}', 'unix:{folder}/socket')} --worker-class gthread --threads 4 wsgi", renew=SIGHUP),
    Server("Gunicorn, Uvicorn workers", f"gunicorn {MODULES}/uvicorn",
           f"gunicorn {WSGI} --worker-class uvicorn.workers.UvicornWorker asgi:app", renew=SIGHUP, renews_badly=True),
    Server("Uvicorn", "/usr/bin/uvicorn",
           f"/usr/bin/uvicorn --app-dir {{apps}} --port {{port}} --timeout-keep-alive {IDLE} --no-access-log asgi:app"),
    Server("Hypercorn", "/usr/bin/hypercorn", f"/usr/bin/hypercorn --bind 127.0.0.1:{{port}} --keep-alive {IDLE} {{apps}}/asgi:app"),
    Server("Hypercorn, HTTP/2", "/usr/bin/hypercorn",
           f"/usr/bin/hypercorn --bind 127.0.0.1:{{port}} --keep-alive {IDLE} {{apps}}/asgi:app", protocol="h2c"),
    Server("Waitress", f"{MODULES}/waitress",
           f"{PYTHON} -m waitress --listen 127.0.0.1:{{port}} --channel-timeout {IDLE} --cleanup-interval 1 wsgi:application",
           environment={"PYTHONPATH": "{apps}"}),
    Server("Cheroot", f"{MODULES}/cheroot",
           f"{PYTHON} -m cheroot --bind 127.0.0.1:{{port}} --timeout {IDLE} wsgi", environment={"PYTHONPATH": "{apps}"},
           keeps_escapes=True),
    # A worker of uWSGI 2.0.21 that gets the signal just after accept() exits, and so resets that connection.
    Server("uWSGI, http-socket", "uwsgi-core /usr/lib/uwsgi/plugins/python3_plugin.so",
           "uwsgi-core --plugin python3 --http-socket 127.0.0.1:{port} --master --processes 3 --chdir {apps} --module wsgi "
           "--disable-logging", renew=SIGHUP, renews_badly=True, closes_idle=None),
    Server("uWSGI, unix socket", "uwsgi-core /usr/lib/uwsgi/plugins/python3_plugin.so",
           "uwsgi-core --plugin python3 --http-socket {folder}/socket --master --processes 3 --chdir {apps} --module wsgi "
           "--disable-logging", renew=SIGHUP, renews_badly=True, closes_idle=None),
    Server("uWSGI, http", "uwsgi-core /usr/lib/uwsgi/plugins/python3_plugin.so",
           f"uwsgi-core --plugin http,python3 --http 127.0.0.1:{{port}} --http-keepalive={IDLE} --master --processes 3 --chdir {{apps}} "
           "--module wsgi --disable-logging", renew=SIGHUP, renews_badly=True),
    Server("Puma", "puma", "puma --config {folder}/puma.rb", {"puma.rb": PUMA}, renew=SIGUSR1, renews_badly=True),
    Server("WEBrick", "/usr/bin/ruby /usr/bin/rackup", f"/usr/bin/ruby {{apps}}/webrick.rb {{port}} {IDLE}"),
    Server("Unicorn", "unicorn", "unicorn --config-file {folder}/unicorn.rb {apps}/config.ru", {"unicorn.rb": UNICORN}, renew=SIGHUP,
           closes_idle=None),
    Server("Thin", "thin", f"thin --rackup {{apps}}/config.ru --address 127.0.0.1 --port {{port}} --timeout {IDLE} --quiet start"),
    Server("Starman", "starman", f"starman --listen 127.0.0.1:{{port}} --workers 5 --keepalive-timeout {IDLE} {{apps}}/app.psgi",
           renew=SIGHUP, renews_badly=True),
    Server("lighttpd, FastCGI", "lighttpd php-cgi", "lighttpd -D -f {folder}/lighttpd.conf", {"lighttpd.conf": LIGHTTPD}, renew=SIGUSR1),
    Server("Apache prefork, mod_php", f"apache2 {PHP}", "apache2 -D FOREGROUND -f {folder}/apache.conf", {"apache.conf": APACHE},
           renew=SIGUSR1),
    Server("php -S", "php", "php -S 127.0.0.1:{port} {apps}/index.php", closes_idle=None),
    Server("Jetty", f"java javac {JETTY.split(':')[0]}", f"java -cp {{apps}}:{JETTY} JettyApp {{port}} {IDLE * 1000}",
           build=f"javac -cp {JETTY} -d {{apps}} {{apps}}/JettyApp.java"),
    Server("Node.js, cluster", "node", "node {apps}/server.js {port}", renew=SIGHUP, closes_idle=(5, 6)),
    Server("Go net/http", "go", f"{{apps}}/server-go {{port}} {IDLE}", build="go build -o {apps}/server-go {apps}/server.go"),
    Server("Yaws", "yaws erlc", "yaws -i --conf {folder}/yaws.conf --id app{port} --erlarg -noinput", {"yaws.conf": YAWS},
           environment={"HOME": "{folder}"}, build="erlc -o {apps} {apps}/echo_app.erl", keeps_escapes=True),
]
