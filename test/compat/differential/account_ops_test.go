package differential

import (
	"slices"
	"strings"
)

// throughImport returns the user who sends messages, API requests or acknowledgements, and the requests as that user
// writes them. In some calls that is an account which imports the API and the subjects of the streams.
func (g *generator) throughImport(requests []request) (string, []request) {
	isMessage := func(r request) bool { return !strings.HasPrefix(r.subject, "$JS.") }
	importable := g.account == "OPEN" && (g.importsSubjects || !slices.ContainsFunc(requests, isMessage))
	if !importable || !g.alwaysImports && !g.chance(25) {
		return g.account, requests
	}
	for i, r := range requests {
		if rest, ok := strings.CutPrefix(r.subject, apiPrefix); ok {
			requests[i].subject = "OPEN.API." + rest
		}
	}
	return "IMPORTER", requests
}

// call is change for requests that may pass an import.
func (g *generator) call(requests ...request) []any {
	user, requests := g.throughImport(requests)
	return g.change(user, requests...)
}

// ask is send for one request that may pass an import.
func (g *generator) ask(r request) any {
	user, requests := g.throughImport([]request{r})
	return g.send(user, requests...)[0]
}

// query is read for requests that may pass an import.
func (g *generator) query(requests ...request) []any {
	user, requests := g.throughImport(requests)
	return g.read(user, requests...)
}

func askWithoutJetStream(g *generator) {
	name := g.streamName()
	g.change(pick(g, "PLAIN", "SYS", "IMPORTER"), pick(g,
		api("account info", "INFO", nil),
		api("stream names", "STREAM.NAMES", nil),
		api("stream create", "STREAM.CREATE."+name, object{"name": name}),
		api("stream delete", "STREAM.DELETE."+name, nil),
		api("consumer list", "CONSUMER.LIST."+name, nil),
		api("leader stepdown", "STREAM.LEADER.STEPDOWN."+name, nil),
	))
}

func purgeAccount(g *generator) {
	if !g.chance(30) {
		g.change("SYS", api("account purge", "ACCOUNT.PURGE."+pick(g, "PLAIN", "UNKNOWN", "a/b"), nil))
		return
	}
	g.change("SYS", api("account purge", "ACCOUNT.PURGE."+g.account, nil))
	createStream(g)
}

func restartServers(g *generator) {
	// A kill may lose deliveries and acknowledgements that nobody asked to have confirmed.
	g.restart(g.chance(50) && g.stream(func(s *streamState) bool { return len(s.consumers) > 0 }) == nil)
}
