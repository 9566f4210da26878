ringside(1)

# NAME

ringside - each request for a key reaches the one app that owns it

# SYNOPSIS

*ringside agent* [*-c* _FILE_] [_FLAGS_]++
*ringside* _COMMAND_ [_ARGUMENTS_] [_FLAGS_]

# DESCRIPTION

*ringside agent* is the daemon that stands beside each instance of an app. The daemons of a cluster find each other by gossip, agree
on a consistent hash ring, and hand every request for a key to the instance that owns the key, whichever of them it came to. The app
speaks plain HTTP, gRPC or TChannel and needs no library.

The other commands use a running daemon: the one at *--addr*, else at *RINGSIDE\_ADDR*, else at 127.0.0.1:7600.

They print text for people. *-o json* prints one JSON document, *-o jsonl* (JSON Lines) one object per line: one for each row of a list
(members, ranges, keys, the lines of a log), one in total for anything else.

# EXAMPLES

Two apps and two daemons on one machine:

```
ringside agent --name a --app-port 5000 &
ringside agent --name b --app-port 5001 --join 127.0.0.1:7601 \
    --listen-api 127.0.0.1:7700 --listen-peer 127.0.0.1:7701 &
ringside wait --for members=2
ringside lookup user:42
curl localhost:7600/v1/route/user:42/cart
```

# COMMANDS

@COMMANDS@

# ENVIRONMENT

*RINGSIDE\_ADDR*
	The daemon that the commands use: host:port, https://host:port or unix:/path.

*RINGSIDE\_API\_TOKEN\_FILE*
	File with the API token that the commands send, and that the daemon requires.

*RINGSIDE\_CA\_FILE*
	PEM file with the authority of the API's certificate, at https://.

*RINGSIDE\_...*
	Each setting is a variable too: *gossip.suspect\_timeout* is *RINGSIDE\_GOSSIP\_SUSPECT\_TIMEOUT*. See *ringside.yaml*(5).

*XDG\_STATE\_HOME*, *XDG\_RUNTIME\_DIR*
	Where *ringside run* keeps what outlives an instance, and where instances on this machine find each other.

*NOTIFY\_SOCKET*, *WATCHDOG\_USEC*
	Set by *systemd*(1) for services of *Type=notify* and with *WatchdogSec=*. The daemon tells it when it listens, what it waits for,
	that it is alive, and that it leaves.

# SIGNALS

*SIGTERM*, *SIGINT*
	Leave the cluster, finish the requests in flight, exit 0. At most *drain.timeout* later it ends in any case.

*SIGQUIT*
	Leave the cluster without waiting for requests in flight.

*SIGHUP*
	Read the configuration and the files of secrets again and open the logs anew. What cannot be changed without a restart is
	named in the log; if anything is wrong, everything stays as it was. A change of one of these files has the same effect,
	except on the logs.

# EXIT STATUS

0 ok, 1 failed, 2 wrong usage or configuration, 3 not reachable, 4 not found, 5 timed out.

# SEE ALSO

*ringside.yaml*(5), *systemd.service*(5), *curl*(1). A running daemon describes its HTTP API at /openapi.json.
