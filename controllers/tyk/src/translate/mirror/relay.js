// Sends a copy to the decoder. The script goes on after the source has stopped waiting.
var rw = {
  DoProcessRequest: function (request) {
    var copy = JSON.parse(b64dec(request.Body));
    var headers = {};
    Object.keys(copy.headers).forEach(function (name) {
      // A name in lower case holds an added value.
      var key = name.toLowerCase().replace(/(^|-)[a-z]/g, function (start) { return start.toUpperCase(); });
      var values = (key in headers ? [headers[key]] : []).concat(copy.headers[name]);
      headers[key] = values.join(key === "Cookie" ? "; " : ",");
    });
    var host = /^(\[[0-9a-f:.]+\]|[\w.-]+)(:\d+)?$/i.test(headers.Host) ? headers.Host : "unknown.invalid";
    delete headers.Expect;
    try {
      TykMakeHttpRequest(JSON.stringify({Method: copy.method, Domain: "http://" + host, Resource: copy.url, Headers: headers, Body: copy.body}));
    } catch (error) {
      // A reload has released this engine, and the copy is lost.
    }
    return JSON.stringify({Request: {URL: "/", IgnoreBody: true, ReturnOverrides: {ResponseCode: 200, ResponseBody: " "}}});
  }
};
