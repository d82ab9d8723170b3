// Answers with a redirect that keeps the request's path and query as they were sent. Settings come as data, never as code.
var rw = {
  DoProcessRequest: function (request, session, spec) {
    var to = spec.config_data;
    var url = /^(?:[a-z][a-z0-9+.-]*:\/\/[^\/?]*)?([^?]*)([\s\S]*)$/i.exec(request.RequestURI);
    var path = to.path || "";
    if (!to.whole) {
      // A client may send any character of the prefix as an escape.
      var end = 0;
      for (var count = 0; count < (to.skip || 0); count++) {
        end += url[1].charAt(end) === "%" ? 3 : 1;
      }
      path += url[1].slice(end);
    }
    // Browsers read //name and /\name as another host.
    path = "/" + path.replace(/^[\/\\]+/, "");
    var origin = "";
    if (to.scheme) {
      var host = to.host || /^(\[[^\]]*\]|[^:]*)/.exec(request.Headers.Host[0])[1];
      origin = to.scheme + "://" + host + (to.port ? ":" + to.port : "");
    }
    var answer = {ResponseCode: to.status, ResponseBody: " ", ResponseHeaders: {Location: origin + path + url[2]}};
    return JSON.stringify({Request: {URL: "/", IgnoreBody: true, ReturnOverrides: answer}});
  }
};
