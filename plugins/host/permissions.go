package host

import (
	"slices"

	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/sdk/auth"
)

// This file keeps the permissions in a verdict from restricting less than their author means.

// followNATS are the drivers whose permissions are those of a configured user or a JWT. As in nats-server, those
// replace both sides of the account's defaults.
var followNATS = []string{calloutDriver, jwtDriver, nkeyDriver, tlsmapDriver, userpassDriver, tokenDriver}

// withDeniedFilters returns permissions that also deny the subjects of each MQTT topic filter in a list deny. As a
// subject, such a filter denies nothing. p may be nil, and is not changed.
func withDeniedFilters(p *auth.Permissions) *auth.Permissions {
	if p == nil {
		return nil
	}
	publish, subscribe := subjectsOfFilters(p.Publish.Deny), subjectsOfFilters(p.Subscribe.Deny)
	if publish == nil && subscribe == nil {
		return p
	}
	narrowed := *p
	narrowed.Publish.Deny = append(slices.Clip(p.Publish.Deny), publish...)
	narrowed.Subscribe.Deny = append(slices.Clip(p.Subscribe.Deny), subscribe...)
	return &narrowed
}

func subjectsOfFilters(entries []string) (all []string) {
	for _, entry := range entries {
		if subjects, hasWildcard := configured.FilterSubjects(entry); hasWildcard {
			all = append(all, subjects...)
		}
	}
	return all
}

// warnOfTopics logs the first subject from the driver that looks like an MQTT topic filter.
func (g *generation) warnOfTopics(id *auth.Identity) {
	p := id.Permissions
	if p == nil || g.warnedOfTopic.Load() {
		return
	}
	isTopic := func(entry string) bool { return configured.TopicWarning(entry) != "" }
	for _, list := range [...][]string{
		p.Publish.Allow, p.Publish.Deny, p.Publish.Authorize,
		p.Subscribe.Allow, p.Subscribe.Deny, p.Subscribe.Authorize,
	} {
		if i := slices.IndexFunc(list, isTopic); i >= 0 {
			g.warnedOfTopic.Store(true)
			g.host.log.Warn("The permission "+configured.TopicWarning(list[i])+
				" Filters belong in allow_topics and deny_topics.", "user", id.User)
			return
		}
	}
}
