// Posts a copy of the request for each mirror to the relay, and leaves the request as it is.
var rw = {
  DoProcessRequest: function (request, session, spec) {
    var settings = spec.config_data;
    // 1 MiB in base64. A larger copy would not reach the relay in time.
    var isCopied = (request.Body || "").length <= 1398104 && !request.Headers.Upgrade;
    settings.sinks.forEach(function (sink) {
      if (isCopied && Math.random() * sink.whole < sink.part) {
        var copy = {sink: sink.path, method: request.Method, url: request.URL, headers: request.Headers, body: request.Body || ""};
        TykMakeHttpRequest(JSON.stringify({Method: "POST", Domain: settings.relay, Resource: "/", Body: JSON.stringify(copy)}));
      }
    });
    return JSON.stringify({Request: {URL: request.URL, IgnoreBody: true}});
  }
};
