package peerproto

import (
	"bytes"
	"math/rand/v2"
	"testing"
)

func checkAudiences(t *testing.T, queues []byte) {
	t.Helper()
	for _, audience := range []Audience{WithoutStream, StreamOnly} {
		marked := audience.Append(bytes.Clone(queues))
		if got, rest := CutAudience(marked); got != audience || !bytes.Equal(rest, queues) {
			t.Errorf("%q gives %d and %q", marked, got, rest)
		}
	}
}

func TestAnAudienceKeepsTheGroupsOfAQueueList(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	names := bytes.Fields([]byte("$ +stream -stream workers"))
	for range 200 {
		random.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
		queues := bytes.Join(names[:random.IntN(len(names)+1)], []byte{' '})
		checkAudiences(t, queues)
		if got, rest := CutAudience(queues); got != Everyone || !bytes.Equal(rest, queues) {
			t.Errorf("%q gives %d and %q", queues, got, rest)
		}
	}
}

func FuzzCutAudience(f *testing.F) {
	f.Add([]byte("workers +stream $ $"))
	f.Fuzz(checkAudiences)
}
