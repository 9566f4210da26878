'use strict';
// A PartySocket that follows the stream of a room, and goes on at its last offset when it reconnects.
// It prints each message, and the close of each socket that was open. Then it sends that close's code, which waits for the next socket.
// usage: node party_client.js HOST:PORT ROOM
const {PartySocket} = require('partysocket');
const WebSocket = require('ws');

const [host, room] = process.argv.slice(2);
let offset = '-1';
const socket = new PartySocket({
  host,
  room,
  basePath: `rooms/${room}/ws`,
  query: () => ({offset, control: 'true'}),
  minReconnectionDelay: 100,
  WebSocket,
});

let batch = [];
socket.addEventListener('message', ({data}) => {
  const {streamNextOffset} = JSON.parse(data);
  if (!streamNextOffset) return void batch.push(data);
  offset = streamNextOffset;
  for (const message of batch.splice(0)) console.log(message);
});
socket.addEventListener('open', () => socket.addEventListener('close', ({code}) => {
  batch = [];
  console.log('closed');
  socket.send(String(code));
}, {once: true}));
