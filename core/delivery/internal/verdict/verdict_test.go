package verdict

import "testing"

func TestEveryPairOfKindAndReceiverHasItsVerdict(t *testing.T) {
	t.Parallel()
	const p, x = Pass, Transform
	// The columns are Published, ConsumerDelivery, GetResponse, UserCopy and ConfiguredCopy.
	verdicts := [numReceivers][numKinds]Verdict{
		Client:         {x, x, x, x, x},
		Stream:         {p, p, p, p, p},
		Service:        {p, p, p, p, p},
		TrustedService: {p, p, p, p, p},
		StreamImport:   {x, x, x, x, x},
		ServiceImport:  {x, x, p, x, x},
		Leaf:           {x, x, x, x, x},
		Route:          {p, p, p, p, p},
		DeniedSubject:  {p, p, p, p, p},
	}
	refusals := [numReceivers][numKinds]Selection{
		Stream:        {0, Masked | MissesPublish, Masked | MissesPublish | ToProtocol, 0, 0},
		Service:       {0, Masked, Masked | ToProtocol, Masked, Masked},
		StreamImport:  {0, LeavesMask, LeavesMask, LeavesMask, 0},
		ServiceImport: {0, LeavesMask, EgressSelected | ToProtocol, LeavesMask, 0},
		DeniedSubject: {ToRequest, ToRequest | ToGuarded | ToExported, ToRequest, ToSelected | ToDeadLetters, 0},
	}
	for r := range numReceivers {
		for k := range numKinds {
			if got := Decide(k, r, 0); got == Refuse || got != verdicts[r][k] {
				t.Errorf("kind %d, receiver %d: verdict %d, want %d and no refusal", k, r, got, verdicts[r][k])
			}
			got := (^Selection(0)).Filter(func(fact Selection) bool { return Decide(k, r, fact) == Refuse })
			if got != refusals[r][k] {
				t.Errorf("kind %d, receiver %d: refused for %b, want %b", k, r, got, refusals[r][k])
			}
		}
	}
}

// Package delivery caches the receivers and hooks of a subject, and asks for no verdict on a published message.
func TestVerdictsAllowCachingBySubject(t *testing.T) {
	t.Parallel()
	for r := range numReceivers {
		if r != DeniedSubject && Relevant(Published, r) != 0 {
			t.Errorf("receiver %d may refuse a published message", r)
		}
		for k := range numKinds {
			if r != ServiceImport && Decide(k, r, 0) != Decide(Published, r, 0) {
				t.Errorf("receiver %d has other hooks for kind %d", r, k)
			}
		}
	}
}
