package state

import (
	"slices"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/plugins/host/jsclient"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// Servers on both sides of a leaf node connection may use one session stream, although their records have different
// domains in the subject. The stream must take the records of each of them, whichever has created it. It should take no
// others, because a leaf node with its own stream would then get two acknowledgements for each record.

// sessionSubjects returns the subjects of the records below a prefix. They leave out the records of other domains.
func sessionSubjects(prefix string) []string {
	if prefix == sessionPrefix {
		return []string{prefix + "*", prefix + "page.*.*", prefix + "share.*.*"}
	}
	return []string{prefix + ">"}
}

// takesSessions reports whether a stream with some subjects stores the session records below a prefix.
func takesSessions(subjects []string, prefix string) bool {
	return slices.ContainsFunc(subjects, func(pattern string) bool { return subject.Matches(pattern, prefix+"x") })
}

// newSessionSubjects returns the subjects of a new session stream. If the account shares the API, they include those of
// the other side, which may be a nats-server or an earlier release. Neither adds its subjects to an existing stream.
func (a *account) newSessionSubjects() []string {
	subjects := []string{a.sessions + ">"}
	shares := a.manager.config.SharesAPI
	if a.sessions == sessionPrefix || a.js.Domain != "" || shares == nil || !shares(a.name) {
		return subjects
	}
	subjects = append(subjects, sessionSubjects(sessionPrefix)...)
	var response api.AccountInfoResponse
	if err := a.js.Call(jsclient.AccountInfo, "", nil, &response); err != nil {
		a.warnf("Unable to find the JetStream domain that stores the MQTT sessions of account %q: %v", a.name, err)
		return subjects
	}
	if response.AccountInfo == nil || response.Domain == "" {
		return subjects
	}
	if storing := sessionPrefix + response.Domain + "."; storing != a.sessions {
		subjects = append(subjects, sessionSubjects(storing)...)
	}
	return subjects
}

// joinSessionStream adds this server's subjects to the session stream, unless the stream takes its records already.
func (a *account) joinSessionStream(config streamConfig) error {
	subjects := config.subjects()
	if takesSessions(subjects, a.sessions) {
		return nil
	}
	added := sessionSubjects(a.sessions)
	if err := a.updateStream(sessionStream, config.with("subjects", jsonList(append(subjects, added...)))); err != nil {
		return err
	}
	a.warnf("Added %q to the subjects of '%s > %s'. Its sessions on %q belong to another JetStream domain, "+
		"and cannot be resumed on this server", added, a.name, sessionStream, subjects)
	return nil
}
