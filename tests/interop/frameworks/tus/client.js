// `node client.js URL GROUP`: three users with a long upload. Each step resumes it by its URL, sends one part, and pauses it.
const { DefaultHttpStack, Upload } = require("tus-js-client");
const { User, live, report } = require("../users");

const [url, group] = process.argv.slice(2);
const PART = 5e3, file = Buffer.alloc(1e4 * PART);
// Each request has a connection of its own, and so comes in at the next host. The client repeats none.
const options = { endpoint: `${url}/files`, chunkSize: PART, httpStack: new DefaultHttpStack({ agent: false }), retryDelays: null };

async function* day() {
  let uploadUrl, host;
  for (let parts = 1; ; parts++) {
    const accepted = await new Promise((done, onError) => {
      const upload = new Upload(file, {
        ...options, uploadUrl, onError,
        onAfterResponse: (_, response) => void (host = response.getHeader("Host-Name")),
        onChunkComplete(_, bytes) {
          uploadUrl = upload.url;
          upload.abort();
          done(bytes);
        },
      });
      upload.start();
    });
    if (accepted !== parts * PART) throw new Error(`after ${parts} parts ${host} has ${accepted / PART}`);
    yield host;
  }
}

for (const number of [0, 1, 2]) live(new User(`${group} ${number}`), day);
report();
