"""reader.py URL MODE FILE LAST: copies a stream to FILE until it ends with LAST. This version of the client ignores Stream-Closed."""
import sys

from durable_streams import stream

url, mode, path, last = sys.argv[1:]
text = ""
with open(path, "ab", buffering=0) as file, stream(url, offset="-1", live=mode, timeout=120) as response:
    for part in response.iter_text():
        file.write(part.encode())
        text += part
        if text.endswith(last):
            break
