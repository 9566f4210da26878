# The command line gives the address of `clients` and the folder of `store`.
using Workerd = import "/workerd/workerd.capnp";

const rooms :Workerd.Worker = (
  compatibilityDate = "2026-01-01",
  modules = [(name = "room", esModule = embed "room.mjs")],
  bindings = [(name = "rooms", durableObjectNamespace = "Room")],
  durableObjectNamespaces = [(className = "Room", uniqueKey = "rooms", enableSql = true)],
  durableObjectStorage = (localDisk = "store"),
);

const config :Workerd.Config = (
  services = [(name = "rooms", worker = .rooms), (name = "store", disk = (writable = true))],
  sockets = [(name = "clients", http = (), service = "rooms")],
);
