"""The calls of /v1/sockets answer as /openapi.json says."""
from urllib.parse import parse_qs

from senders import respond
from socket_case import SharedRooms
from api.test_api import DocumentSteps


class SocketsApi(DocumentSteps, SharedRooms):
    def documented(self, status, method, path, query="", body=None, **values):
        """Calls a path of the document with `values` in it. The document must have the parameters, the status and the body."""
        document = self.document()
        operation = document["paths"][path][method.lower()]
        self.assertLessEqual(set(parse_qs(query)), {each["name"] for each in operation.get("parameters", [])})
        answer = self.a.get(f"{path.format(**values)}?{query}", method=method, body=body)
        self.assertEqual(answer.status, status, answer.body)
        response = self.resolve(document, operation["responses"][str(status)])
        if answer.body or "content" in response:
            self.fits(document, response["content"][answer["Content-Type"].split(";")[0]]["schema"], answer.json(), path)
        return answer

    def test_pages_of_sockets_fit_the_document(self):
        key = self.room(open=respond(Ringside_Socket_State="ada"))
        self.connect(key)
        self.on(key)
        self.connect(key)
        for path in ("/v1/sockets", "/v1/sockets/{key}"):
            pages = [self.documented(200, "GET", path, "limit=1", key=key).json()]
            while "next" in pages[-1]:
                address, _, query = pages[-1]["next"].partition("?")
                self.assertEqual(address, path.format(key=key))
                pages.append(self.documented(200, "GET", path, query, key=key).json())
            self.assertCountEqual([each["state"] for page in pages for each in page["sockets"] if each["key"] == key], ["ada", None])
            self.documented(400, "GET", path, "after=nobody", key=key)

    def test_sends_and_closes_answer_as_described(self):
        client = self.connect(self.room())
        to_all, to_one = "/v1/sockets/{key}", "/v1/sockets/{key}/{id}"
        for step in [(204, "POST", to_all, f"except={client.id}", b"hello"),
                     (400, "POST", to_all, "except=nobody", b"hello"),
                     (204, "POST", to_one, "", b"hello"),
                     (413, "POST", to_one, "", bytes(2**20 + 1)),
                     (400, "DELETE", to_one, "code=1006"),
                     (204, "DELETE", to_one, "code=4000&reason=over"),
                     (404, "DELETE", to_one),
                     (404, "POST", to_one, "", b"hello")]:
            self.documented(*step, key=client.key, id=client.id)
