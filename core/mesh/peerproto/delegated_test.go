package peerproto

import (
	"bytes"
	"math/rand/v2"
	"testing"
)

func checkDelegated(t *testing.T, queues []byte) {
	t.Helper()
	for _, audience := range []Audience{Everyone, WithoutStream, StreamOnly} {
		marked := audience.Append(AppendDelegated(bytes.Clone(queues)))
		got, rest := CutAudience(marked)
		rest, found := CutDelegated(rest)
		if got != audience || !found || !bytes.Equal(rest, queues) {
			t.Errorf("%q gives %d, %t and %q", marked, got, found, rest)
		}
	}
}

func TestTheDelegatedMarkKeepsTheGroupsOfAQueueList(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	names := bytes.Fields([]byte("$ ~ a~ workers"))
	for range 200 {
		random.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
		queues := bytes.Join(names[:random.IntN(len(names)+1)], []byte{' '})
		checkDelegated(t, queues)
		if rest, found := CutDelegated(queues); found || !bytes.Equal(rest, queues) {
			t.Errorf("%q gives %t and %q", queues, found, rest)
		}
	}
}

func FuzzCutDelegated(f *testing.F) {
	f.Add([]byte("workers ~ $ $"))
	f.Fuzz(checkDelegated)
}
