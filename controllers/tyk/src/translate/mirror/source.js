// Posts a copy of the request for each mirror to the relay, and passes the request on to its route's hop. The path is
// /SOURCE/HOP_SINK.PART.WHOLE_SINK.PART.WHOLE/rest, where each mirror has a sink and a share.
var rw = {
  DoProcessRequest: function (request, session, spec) {
    var own = spec.config_data;
    var url = /^((?:[a-z]+:\/\/[^\/?]*)?\/[^\/?]+\/)(rw-[0-9a-f]+)((?:_rw-[0-9a-f]+\.\d+\.\d+)+)([\/?][\s\S]*)?$/.exec(request.URL);
    if (!url) {
      return JSON.stringify({Request: {URL: "/", IgnoreBody: true, ReturnOverrides: {ResponseCode: 404, ResponseBody: "Not Found"}}});
    }
    var rest = url[4] || "";
    // 1 MiB in base64. A larger copy would not reach the relay in time.
    var isCopied = (request.Body || "").length <= 1398104 && !request.Headers.Upgrade;
    url[3].slice(1).split("_").forEach(function (mirror) {
      var sink = mirror.split(".");
      if (isCopied && Math.random() * Number(sink[2]) < Number(sink[1])) {
        var copy = {url: own.decoder + "/" + sink[0] + rest, method: request.Method, headers: request.Headers, body: request.Body || ""};
        try {
          TykMakeHttpRequest(JSON.stringify({Method: "POST", Domain: own.relay, Resource: "/", Body: JSON.stringify(copy)}));
        } catch (error) {
          // A reload has released this engine. The copy is lost, and the client must not wait for the script's time limit.
        }
      }
    });
    return JSON.stringify({Request: {URL: url[1] + url[2] + rest, IgnoreBody: true}});
  }
};
