// Answers with a redirect that keeps the request's path and query as they were sent. Settings come as data, never as code.
var rw = {
  DoProcessRequest: function (request, session, spec) {
    var own = spec.config_data;
    if (!request.Headers[own.header]) {
      return JSON.stringify({Request: {URL: "/", IgnoreBody: true, ReturnOverrides: {ResponseCode: 404, ResponseBody: "Not Found"}}});
    }
    var to = JSON.parse(request.Headers[own.header][0]);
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
    var headers = {Location: origin + path + url[2]};
    (to.remove || []).forEach(function (name) { delete headers[name]; });
    Object.keys(to.set || {}).forEach(function (name) { headers[name] = to.set[name]; });
    // The metrics read the route from these headers, so none of the client's may stay.
    var labels = {};
    (own.labels || []).forEach(function (name, index) { labels[name] = (to.labels || [])[index] || ""; });
    var answer = {ResponseCode: own.error || to.status, ResponseBody: own.error ? String(to.status) : " ", ResponseHeaders: headers};
    return JSON.stringify({Request: {URL: "/", IgnoreBody: true, SetHeaders: labels, ReturnOverrides: answer}});
  }
};
