// Restores the body of a copy, which a script can send only as text. Tyk decodes the second layer of base64.
var rw = {
  DoProcessRequest: function (request) {
    return JSON.stringify({Request: {URL: request.URL, Body: b64dec(request.Body || "")}});
  }
};
