// `node server.js HOST PORT`: each host stores uploads in a folder of its own. The header Host-Name is only for the test.
const [host, port] = process.argv.slice(2);

Promise.all(["@tus/server", "@tus/file-store"].map((name) => import(require.resolve(name)))).then(([{ Server }, { FileStore }]) => {
  const tus = new Server({ path: "/files", datastore: new FileStore({ directory: `uploads-${host}` }) });
  require("http").createServer((request, response) => tus.handle(request, response.setHeader("Host-Name", host))).listen(port, "127.0.0.1");
});
