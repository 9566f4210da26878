'use strict';
// Opens COUNT event streams for each path over HTTP/2, and holds them until standard input ends.
// It prints one line of JSON: the number of responses for each status.
// usage: node event_readers.js PORT COUNT PATH...
const {once} = require('events');
const http2 = require('http2');

const STREAMS_PER_CONNECTION = 100;
const AT_ONCE = 16;
const [port, count, ...paths] = process.argv.slice(2);
const statuses = {};
let begun = 0;
let connection;

async function openStreams() {
  while (begun < count * paths.length) {
    if (begun % STREAMS_PER_CONNECTION === 0) connection = http2.connect(`http://127.0.0.1:${port}`);
    const stream = connection.request({':path': paths[begun++ % paths.length], accept: 'text/event-stream'});
    const [{':status': status}] = await once(stream.resume(), 'response');
    statuses[status] = (statuses[status] ?? 0) + 1;
  }
}

Promise.all(Array.from({length: AT_ONCE}, openStreams)).then(() => console.log(JSON.stringify(statuses)));
process.stdin.resume().on('end', () => process.exit(0));
