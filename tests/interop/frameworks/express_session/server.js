// `node server.js HOST PORT`: counts in the session, which is in memory. A login gives the session a new id.
const [host, port] = process.argv.slice(2);
const app = require("express")();

app.use(require("express-session")({ secret: "the same on all hosts", resave: false, saveUninitialized: true }));
app.get("/login", (request, response) => {
  const { count } = request.session;
  request.session.regenerate(() => {
    request.session.count = count;
    response.send("welcome");
  });
});
app.get("/more", (request, response) => {
  request.session.count = (request.session.count ?? 0) + 1;
  response.send(`${host} ${request.session.count}`);
});
app.listen(port, "127.0.0.1");
