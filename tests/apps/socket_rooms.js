'use strict';
// Rooms behind a route with `socket: true`, whose clients count from 1. usage: node socket_rooms.js NAME PORT
//
// The state is {turns, members: {ID: its last number}, flaws}. The app accepts each event, and notes a wrong one as a flaw.
// Clients get "reply NUMBER" for their own messages, "turn TURNS" for all messages, and "snapshot TURNS" at first and after a resume.
// The response to a handshake has the socket's id in X-Socket.
const http = require('http');

const TURN_MILLISECONDS = 30;  // a fault must meet turns that are running
const MOST_FLAWS = 5;  // the state must fit into a header

function handle(room, event, id, number) {
  const check = (isRight) => {
    if (!isRight && room.flaws.length < MOST_FLAWS) room.flaws.push(`${event} ${number} of ${id} after ${room.members[id]}`);
  };
  switch (event) {
    case 'open':
      check(!(id in room.members));
      room.members[id] = 0;
      return {reply: `snapshot ${room.turns}`};
    case 'message':
      check(number === room.members[id] + 1);
      room.members[id] = number;
      return {reply: `reply ${number}`, text: `turn ${++room.turns}`};
    case 'close':
      check(id in room.members);
      delete room.members[id];
      return {};
    case 'resume':
      return {text: `snapshot ${room.turns}`};
  }
}

http.createServer((request, response) => {
  const {'ringside-socket-event': event, 'ringside-socket': id, 'ringside-state': state} = request.headers;
  if (!event) return response.end();
  let body = '';
  request.on('data', (piece) => { body += piece; });
  request.on('end', () => {
    const room = state ? JSON.parse(state) : {turns: 0, members: {}, flaws: []};
    const {reply, text} = handle(room, event, id, Number(body));
    response.setHeader('Ringside-State', JSON.stringify(room));
    if (event === 'open') response.setHeader('X-Socket', id);
    if (text) response.setHeader('Ringside-Effects', JSON.stringify([{broadcast: true, text}]));
    setTimeout(() => response.end(reply), Math.random() * TURN_MILLISECONDS);
  });
}).listen(process.argv[3], '127.0.0.1');
