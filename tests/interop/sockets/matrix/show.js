// For the pages whose client doesn't change the document by itself.
function show(line) {
  document.querySelector("#heard").append(Object.assign(document.createElement("li"), {textContent: line}));
}
