// reader.js URL MODE FILE: copies a stream to FILE until the stream is closed.
const fs = require("node:fs");
const { stream } = require("@durable-streams/client");

const [url, live, file] = process.argv.slice(2);
stream({ url, live, offset: "-1" }).then(async (response) => {
  for await (const text of response.textStream()) fs.appendFileSync(file, text);
});
