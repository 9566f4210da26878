// `node client.js URL GROUP LOBBY...`: a player in each lobby, who moves all the time.
const { Client } = require("@colyseus/sdk");
const { User, report } = require("../users");

const [url, group, ...lobbies] = process.argv.slice(2);

async function play(user) {
  try {
    const lobby = user.thing, client = new Client(`${url}/?lobby=${lobby}`);
    const room = await client.joinOrCreate("game", { lobby, name: user.name });
    room.reconnection.enabled = false; // a game dies with its host, so the player joins a new one
    let moves = 0, mapped = false;
    room.onMessage("map", (size) => (mapped = size === 1.5e6));
    room.send("map", "x".repeat(1.5e6));
    const moving = setInterval(() => room.connection.isOpen && room.send("move"), 250);
    room.onStateChange((state) => {
      if (mapped && state.moves > moves) user.step(state.host, room.roomId);
      moves = state.moves;
    });
    room.onLeave((code) => {
      clearInterval(moving);
      user.trouble(`cut off with ${code}`);
      play(user);
    });
  } catch (error) {
    user.trouble(error.message);
    setTimeout(play, 500, user);
  }
}

for (const lobby of lobbies) play(new User(`${group} ${lobby}`, lobby));
report();
