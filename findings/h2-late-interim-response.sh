#!/usr/bin/env bash
# h2 4.4.1 (Python 3.11): a client that cancels a request loses its whole connection if an interim response (100 Continue, 103 Early
# Hints) for that request is already on its way. receive_data() raises ProtocolError and the connection is closed, with all other streams.
# A final response in the same place is discarded, as RFC 9113 section 5.1 requires of every frame that crosses a RST_STREAM.
#
# The error depends on unrelated calls: after the client has read `open_outbound_streams`, h2 discards the interim response too.
#
# Installs h2 in a temporary folder and connects a client and a server in memory. Exit code 1: it has changed.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder/python"
"$folder/python/bin/pip" install --quiet --disable-pip-version-check h2==4.4.1

"$folder/python/bin/python" - <<'PYTHON'
import sys
import h2.config
import h2.connection
import h2.exceptions

EXPECTED = {("200", False): "discarded", ("100", False): "ProtocolError", ("103", False): "ProtocolError", ("103", True): "discarded"}


def after_cancel(status, counts_streams):
    client, server = (h2.connection.H2Connection(h2.config.H2Configuration(client_side=side)) for side in (True, False))
    client.initiate_connection()
    server.initiate_connection()
    client.send_headers(1, [(":method", "GET"), (":scheme", "http"), (":authority", "localhost"), (":path", "/")], end_stream=True)
    server.receive_data(client.data_to_send())
    server.send_headers(1, [(":status", status)])
    client.reset_stream(1)
    if counts_streams:
        assert client.open_outbound_streams == 0
    try:
        client.receive_data(server.data_to_send())
    except h2.exceptions.ProtocolError as error:
        return type(error).__name__
    return "discarded"


seen = {case: after_cancel(*case) for case in EXPECTED}
for (status, counts_streams), outcome in seen.items():
    print(f"{status} crosses the reset{', streams counted' if counts_streams else ''}: {outcome}")
sys.exit(seen != EXPECTED)
PYTHON
