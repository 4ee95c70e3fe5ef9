package reserved

import (
	"slices"
	"strings"
	"testing"
)

func TestSubjectHasTheRulesOfAllItsRows(t *testing.T) {
	t.Parallel()
	for name, want := range map[string][]Rule{
		"":                 nil,
		"orders.$JS.API.x": nil,
		"_other":           nil,
		"$app.x":           {NoWildcard},
		"$JS.API.INFO":     {NoAck, NoDelegation, NoEmit, NoStoredSubject, NoWildcard, Request, Command},
		"$JS.hub.API.INFO": {NoAck, NoDelegation, NoEmit, NoStoredSubject, NoWildcard, Request, Command},
		"$JS.a.b.API.INFO": {NoAck, NoDelegation, NoEmit, NoWildcard},
		"$JS.ACK.S.C":      {NoReply, NoAck, NoDelegation, NoEmit, NoStoredSubject, NoWildcard, Command},
		"$KV.b.k":          {NoStoredSubject, NoWildcard},
		"$TRL.0.hello":     {NoDelegation, NoEmit, NoStoredSubject, NoWildcard},
		"$JSC.R.x":         {NoAck, NoDelegation, NoEmit, NoStoredSubject, NoWildcard, StreamInbox},
		"$NRG.x":           {SystemOnly, NoAck, NoDelegation, NoEmit, NoStoredSubject, NoWildcard},
		"$SYS.REQ.x":       {NoAck, NoDelegation, NoEmit, NoStoredSubject, NoWildcard, Request, Command},
		"$CLIENT.CONNECT":  {ClientEvents, NoWildcard},
		"$FWD.x":           {NoReply, NoDelegation, NoEmit, NoWildcard, StreamInbox},
		"$LDS.x":           {NoDelegation, NoEmit, NoWildcard},
		"_GR_.x":           {NoPublish, NoReply, NoDelegation, NoEmit, NoWildcard},
		"_GR_.":            nil,
		"_R_.x":            {NoReply, NoEmit, NoWildcard, Inbox},
		"_INBOX.x":         {NoWildcard, Inbox},
		"_INBOX_ann.x":     {NoWildcard},
		"$MQTT.JSA.x":      {NoDelegation, NoWildcard, Inbox},
		"_STAN.pub.x":      {NoDelegation, NoWildcard},
	} {
		for r := range numRules {
			if got := r.Covers([]byte(name)); got != slices.Contains(want, r) {
				t.Errorf("rule %d covers %q: %t", r, name, got)
			}
		}
	}
}

func TestEveryRowTakesEffectAndIsHiddenFromWildcards(t *testing.T) {
	t.Parallel()
	for r := range numRules {
		for row := range r.Rows() {
			name := []byte(strings.NewReplacer("*", "x", ">", "").Replace(row.Prefix) + "x")
			if !r.Covers(name) || !NoWildcard.Covers(name) {
				t.Errorf("%q lacks rule %d or NoWildcard", name, r)
			}
			if r == NoAck && (row.API == "" || !strings.HasSuffix(row.Prefix, ".")) {
				t.Errorf("%q needs an API and whole tokens", row.Prefix)
			}
		}
	}
}
