package httpapi

import (
	"context"
	_ "embed"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/trellismq/trellis/core/subject"
)

const (
	defaultTimeout = 5 * time.Second
	maxTimeout     = 10 * time.Minute
	// lineReserve is the room in a protocol line for the operation, the reply subject and the sizes.
	lineReserve = 128

	subscribePrefix = "/v1/subscribe/"
	streamsPrefix   = "/v1/streams/"
	keysPrefix      = "/v1/kv/"
	descriptionPath = "/v1/openapi.json"
)

//go:embed openapi.json
var description []byte

// call is one HTTP request.
type call struct {
	*service
	w        http.ResponseWriter
	r        *http.Request
	settings *settings
	source   source
	query    url.Values
	// http1 is nil in HTTP/2.
	http1 *http1Writer
	// name is the part of the path after the route's prefix.
	name string
	// body is nil unless the handler has begun to read it.
	body *pacedReader
	// releaseBody gives back the room that the body holds in the budget. It may be called more than once.
	releaseBody func()
}

// handler serves a call. It returns an error only before it has written the response.
type handler func(*call) error

// routes has the handlers by prefix and method. It is no http.ServeMux, which would redirect a subject that contains
// "//" to another subject.
var routes = map[string]map[string]handler{
	"/v1/publish/":  {http.MethodPost: withLogin(publish)},
	"/v1/request/":  {http.MethodPost: withLogin(request)},
	"/v1/store/":    {http.MethodPost: withLogin(store)},
	subscribePrefix: {http.MethodGet: withConnection(subscribe)},
	streamsPrefix:   {http.MethodGet: withConnection(streamEvents)},
	descriptionPath: {http.MethodGet: describe},
	keysPrefix: {
		http.MethodGet: withLogin(getKey), http.MethodPut: withLogin(putKey), http.MethodDelete: withLogin(deleteKey),
	},
}

var errNoRoute = failure(http.StatusNotFound, "there is no such route; see /v1/openapi.json")

// ServeHTTP implements http.Handler.
func (s *service) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	// Bodies are users' data, which a browser must neither run nor keep for another user.
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.Header().Set("Content-Security-Policy", "sandbox; default-src 'none'")
	w.Header().Set("Cache-Control", "no-store")
	var http1 *http1Writer
	if r.ProtoMajor == 2 {
		stream := newHTTP2Writer(w)
		defer stream.arm() // for what is still buffered
		w = stream
	} else {
		http1 = &http1Writer{ResponseWriter: w, r: r, probed: &s.background}
		defer http1.close()
		w = http1
	}
	if r.Method == http.MethodHead {
		w = headWriter{w}
	}
	c := &call{service: s, w: w, r: r, http1: http1, settings: s.current.Load(), releaseBody: func() {}}
	defer func() { c.releaseBody() }()
	if err := c.route(); err != nil {
		c.respondBeforeBody()
		c.writeProblem(err)
	}
	c.releaseBody()
	if http1 != nil && !http1.finish(s.host.Options().Limits.WriteDeadline) {
		c.discardBody()
	}
}

func (c *call) route() error {
	if err := c.admitOrigin(); err != nil {
		return err
	}
	prefix := routePrefix(c.r.URL.Path)
	methods := routes[prefix]
	if methods == nil {
		return errNoRoute
	}
	serve := methods[c.r.Method]
	if c.r.Method == http.MethodHead {
		serve = methods[http.MethodGet]
	}
	if serve == nil {
		return c.serveOtherMethod(allowedMethods(methods))
	}
	c.name = strings.TrimPrefix(c.r.URL.Path, prefix)
	var err error
	c.query, err = url.ParseQuery(c.r.URL.RawQuery)
	if err != nil {
		return failure(http.StatusBadRequest, "the query is invalid: %v", err)
	}
	if err := c.checkInputs(prefix); err != nil {
		return err
	}
	return serve(c)
}

func allowedMethods(methods map[string]handler) string {
	names := slices.Collect(maps.Keys(methods))
	if methods[http.MethodGet] != nil {
		names = append(names, http.MethodHead)
	}
	slices.Sort(names)
	return strings.Join(names, ", ")
}

// routePrefix returns the first two segments of a path, with the slash that follows them.
func routePrefix(path string) string {
	const version = "/v1/"
	rest, versioned := strings.CutPrefix(path, version)
	if end := strings.IndexByte(rest, '/'); versioned && end >= 0 {
		return path[:len(version)+end+1]
	}
	return path
}

func (c *call) serveOtherMethod(allowed string) error {
	c.w.Header().Set("Allow", allowed)
	if c.r.Method != http.MethodOptions {
		return failure(http.StatusMethodNotAllowed, "this route takes %s", allowed)
	}
	c.answerPreflight(allowed)
	return nil
}

func describe(c *call) error {
	c.respond(http.StatusOK, "application/json", description)
	return nil
}

// withLogin serves a call on the connection that the caller's requests share.
func withLogin(serve func(*call, *client) error) handler {
	return func(c *call) error {
		who, err := c.identity()
		if err != nil {
			return err
		}
		l, err := c.logins.acquire(who)
		if err != nil {
			return err
		}
		defer c.logins.release(l)
		if err := c.admitLogin(l.client); err != nil {
			return err
		}
		return serve(c, l.client)
	}
}

// withConnection serves a call on a connection of its own.
func withConnection(serve func(*call, *client) error) handler {
	return func(c *call) error {
		who, err := c.identity()
		if err != nil {
			return err
		}
		own, err := c.logins.connect(who)
		if err != nil {
			return c.retryableForEventSource(err)
		}
		defer own.close()
		if err := c.admitLogin(own); err != nil {
			return err
		}
		return c.retryableForEventSource(serve(c, own))
	}
}

// withTimeout is whileCallerWaits with the timeout of the call's NATS requests.
func (c *call) withTimeout(probeAfter time.Duration) (context.Context, context.CancelFunc, error) {
	timeout := defaultTimeout
	if text := c.query.Get("timeout"); text != "" {
		var err error
		timeout, err = time.ParseDuration(text)
		if err != nil || timeout <= 0 || timeout > maxTimeout {
			return nil, nil, failure(http.StatusBadRequest,
				"timeout must be a duration such as 500ms or 2s, and at most %v; got %q", maxTimeout, text)
		}
	}
	ctx, cancel := context.WithTimeoutCause(c.whileCallerWaits(probeAfter), timeout, errTimeout)
	return ctx, cancel, nil
}

// checkLiteral refuses a subject that cannot be published to.
func (c *call) checkLiteral(name string) error {
	if err := c.checkPattern(name); err != nil {
		return err
	}
	if subject.HasWildcard(name) {
		return failure(http.StatusBadRequest, "the subject %q has a wildcard", name)
	}
	return nil
}

// checkPattern refuses a subject that is invalid, or that would end the connection by its length.
func (c *call) checkPattern(name string) error {
	size := len(name)
	for _, parameter := range []string{inboxPrefixParameter, domainParameter, "queue"} {
		size += len(c.query.Get(parameter))
	}
	if limit := int(c.host.Options().Limits.MaxControlLine) - lineReserve; size > limit {
		return failure(http.StatusRequestURITooLong,
			"the subject, queue, domain and inbox_prefix have %d bytes; max_control_line leaves room for %d",
			size, limit)
	}
	if !validPattern(name) {
		return failure(http.StatusBadRequest,
			"the subject %q is invalid: it needs tokens that are separated by dots, and have no white space", name)
	}
	return nil
}

// validName reports whether a stream or a domain may have a name.
func validName(name string) bool { return validPattern(name) && !strings.ContainsAny(name, `.*>/\`) }

func validPattern(name string) bool {
	hasControl := strings.ContainsFunc(name, func(r rune) bool { return r <= ' ' || r == 0x7f })
	return !hasControl && subject.ValidSubscription(name)
}
