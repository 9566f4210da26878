"""Dapr itself, to compare with. RINGSIDE_DAPRD names a folder with its programs daprd, placement and scheduler, version 1.16.2 or later."""
import os
import pathlib

from processes import Process, free_port

PROGRAMS = os.environ.get("RINGSIDE_DAPRD")
COMPONENT = """apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {{name: statestore}}
spec:
  type: state.{store}
  version: v1
  metadata: [{{name: {setting}, value: "{where}"}}, {{name: actorStateStore, value: "true"}}]
"""
CONFIGURATION = """apiVersion: dapr.io/v1alpha1
kind: Configuration
metadata: {{name: conf}}
spec:
  features: [{{name: ActorStateTTL, enabled: true}}]
  nameResolution: {{component: sqlite, version: v1, configuration: {{connectionString: "{folder}/names.db"}}}}
"""


class Dapr:
    """placement, scheduler, and a daprd for each app. The state of actors is in a file, or in the Redis at this port. stop() ends them.
    The folder must not exist, and have no comma in its name."""

    def __init__(self, folder, redis_port=None):
        self.folder, self.processes, self.number = pathlib.Path(folder), [], 0
        (self.folder / "parts").mkdir(parents=True)
        component = (COMPONENT.format(store="redis", setting="redisHost", where=f"127.0.0.1:{redis_port}") if redis_port else
                     COMPONENT.format(store="sqlite", setting="connectionString", where=f"{folder}/state.db"))
        (self.folder / "parts" / "state.yaml").write_text(component, encoding="ascii")
        (self.folder / "conf.yaml").write_text(CONFIGURATION.format(folder=folder), encoding="ascii")
        self.placement, self.scheduler, self.etcd = free_port(), free_port(), free_port()
        self.start("placement", "--listen-address", "127.0.0.1", "--port", self.placement, "--healthz-port", free_port(),
                   "--enable-metrics=false", "--initial-cluster", f"dapr-placement-0=127.0.0.1:{free_port()}")
        self.start("scheduler", "--listen-address", "127.0.0.1", "--port", self.scheduler, "--healthz-port", free_port(),
                   "--enable-metrics=false", "--etcd-data-dir", self.folder / "jobs", "--etcd-client-port", self.etcd,
                   "--etcd-initial-cluster", f"dapr-scheduler-server-0=http://localhost:{free_port()}")

    def add(self, app_port, http_port, app_id="cases"):
        """The sidecar of the app at this port."""
        self.start("daprd", "--app-id", app_id, "--app-port", app_port, "--dapr-listen-addresses", "127.0.0.1",
                   "--dapr-http-port", http_port, "--dapr-grpc-port", free_port(),
                   "--dapr-internal-grpc-listen-address", "127.0.0.1", "--dapr-internal-grpc-port", free_port(),
                   "--enable-metrics=false", "--resources-path", self.folder / "parts", "--config", self.folder / "conf.yaml",
                   "--placement-host-address", f"127.0.0.1:{self.placement}",
                   "--scheduler-host-address", f"127.0.0.1:{self.scheduler}",
                   "--enable-app-health-check", "--app-health-probe-interval", "1", "--app-health-threshold", "1")

    def start(self, program, *flags):
        self.number += 1
        environment = {name: value for name, value in os.environ.items() if not name.startswith("DAPR_")}
        self.processes.append(Process(program, [pathlib.Path(PROGRAMS) / program, *flags], self.folder / f"{program}-{self.number}.log",
                                      env={**environment, "DAPR_HOST_IP": "127.0.0.1"}))

    def stop(self):
        for process in self.processes:
            process.stop()
