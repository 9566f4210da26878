// An app that counts the POST requests of each key in Ringside-State. A GET returns the count. usage: node counter_app.js PORT
require("http").createServer((request, response) => {
  request.resume().on("end", () => {
    let count = Number(request.headers["ringside-state"] || 0);
    // Only a ringside with a store sends the version.
    if (request.method === "POST" && request.headers["ringside-state-version"]) {
      count += 1;
      response.setHeader("Ringside-State", count);
    }
    response.end(String(count));
  });
}).listen(process.argv[2], "127.0.0.1");
