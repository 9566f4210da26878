'use strict';
// A conversation of npm's ws with the room of test_socket_clients.py. It fails at the first surprise. usage: node ws_client.js URL
const assert = require('assert/strict');
const {randomBytes} = require('crypto');
const {on, once} = require('events');
const WebSocket = require('ws');

const MIB = 1024 * 1024;
const url = process.argv[2];

async function join() {
  const socket = new WebSocket(url, ['old', 'chat']);
  const messages = on(socket, 'message');
  socket.expect = async (expected) => {
    const [data, isBinary] = (await messages.next()).value;
    assert.deepEqual(isBinary ? data : data.toString(), expected);
  };
  await socket.expect('welcome');
  assert.deepEqual([socket.protocol, socket.extensions], ['chat', '']);
  return socket;
}

async function main() {
  const [refusal] = await once(new WebSocket(url, {origin: 'https://evil.example'}), 'error');
  assert.match(refusal.message, /403/);

  let socket = await join();
  for (const message of ['é€😀', randomBytes(MIB)]) {
    socket.send(message);
    await socket.expect(message);
  }
  socket.send('in ', {fin: false});
  socket.ping('between');
  assert.equal(String(await once(socket, 'pong')), 'between');
  socket.send('parts');
  await socket.expect('in parts');
  socket.close(4000, 'done');
  assert.equal((await once(socket, 'close'))[0], 4000);

  socket = await join();
  socket.send('foul');
  assert.deepEqual(await once(socket, 'close'), [1008, Buffer.from('not allowed')]);

  socket = await join();
  socket.send(Buffer.alloc(MIB + 1));
  assert.equal((await once(socket, 'close'))[0], 1009);
  console.log('done');
}

main();
