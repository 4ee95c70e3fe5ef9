package streams

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/internal/base/highwater"
	"github.com/trellismq/trellis/internal/base/machine"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/plugins/streams/streamhost"
)

// A stream without any copy waits, since a volume may only be unmounted. It resumes after its mark without an operator
// if the volume can hold none of its messages, or is not expected to return.

const (
	resumableMethod = "marks.resumable" // a call with IDs of streams, which returns those that the server would resume
	resumeInterval  = time.Second
	// expiryMargin allows for the messages that are newer than the latest mark.
	expiryMargin = 2 * markInterval
)

// isDisposable reports whether streams resume when a store has lost them. By default only those of the implicit store
// may, since a configured one can be on another volume than store_dir.
func isDisposable(o *config.Options, storeName string) bool {
	if o.JetStream != nil && o.JetStream.LostVolume != "" {
		return o.JetStream.LostVolume == "resume"
	}
	return storeName == store.Implicit && (!configured.StoreDir(o) || machine.InMemory(store.Directory(o)))
}

// withExpiry returns a stream's mark, as a drained one if all messages are past the stream's age limit.
func (k *markKeeper) withExpiry(a *meta.Assignment, mark highwater.Mark) highwater.Mark {
	c, err := retentionOf(a)
	if err != nil || c.MaxAge <= 0 || c.MessageTTL || mark.Last == 0 { // a message's own TTL may be longer
		return mark
	}
	age := k.host.Clock.Now().Sub(time.Unix(0, mark.Time))
	mark.Drained = mark.Drained || age-expiryMargin > time.Duration(c.MaxAge)
	return mark
}

// hasNothingLeft reports whether a stream loses nothing by starting empty. One that copies from others would lose its
// position in them, and so store their messages again.
func hasNothingLeft(a *meta.Assignment, mark highwater.Mark) bool {
	c, err := retentionOf(a)
	return mark.Drained && err == nil && c.Mirror == nil && len(c.Sources) == 0
}

// mayResume reports whether this server gives up the copy of a stream that a store lacks. The files of a damaged store
// are still there, and are left to an operator.
func (k *markKeeper) mayResume(a *meta.Assignment, in *store.Store, mark highwater.Mark) bool {
	dispensable := hasNothingLeft(a, mark) || isDisposable(k.host.Options(), in.Name())
	return dispensable && !streamhost.HasDamagedFiles(in)
}

func (k *markKeeper) logResumed(a *meta.Assignment, mark highwater.Mark) {
	log := k.log.With("account", a.Account, "stream", a.Name, "last", mark.Last)
	if hasNothingLeft(a, mark) {
		log.Info("A stream resumes without its volume, which held no message of it any more")
		return
	}
	log.Warn("A stream resumes without what its volume held, because lost_volume is resume")
}

// resumeWaiting ends the waits that need no operator, until the context ends.
func (k *markKeeper) resumeWaiting(ctx context.Context) {
	for wait.Sleep(ctx, resumeInterval) {
		if waiting := k.resumable(k.waitingStreams()); len(waiting) > 0 {
			k.resume(ctx, waiting)
		}
	}
}

// waitingStreams returns the streams that are offline because this server's copy is missing or was set aside.
func (k *markKeeper) waitingStreams() (waiting []meta.ID) {
	c := jetStreamController(k.host)
	if c == nil || !k.exchange.cluster.Meta.Current() {
		return nil
	}
	for _, status := range k.stores.Statuses() {
		for _, id := range k.stores.Catalogue().SetAside(status.Name) {
			if local := c.Copy(meta.ID(id)); local != nil && local.AwaitsStores() {
				waiting = append(waiting, meta.ID(id))
			}
		}
	}
	return waiting
}

// resumable returns those of some streams whose copies this server gives up.
func (k *markKeeper) resumable(streams []meta.ID) (agreed []meta.ID) {
	group := k.exchange.cluster.Meta
	for _, id := range streams {
		a := group.Get(id)
		if !isOnOwnDisks(a) {
			continue
		}
		in := k.stores.Store(cmp.Or(a.StoreOn(group.Name()), k.stores.LocalNameOf(store.Default)))
		mark := k.withExpiry(a, k.tracker.Get(id))
		if in != nil && k.mayResume(a, in, mark) {
			k.tracker.Raise(id, mark) // so that expired messages are not reported as lost
			agreed = append(agreed, id)
		}
	}
	return agreed
}

func (k *markKeeper) handleResumable(_ context.Context, _ string, request []byte) ([]byte, error) {
	var streams []meta.ID
	if err := json.Unmarshal(request, &streams); err != nil {
		return nil, err
	}
	return json.Marshal(k.resumable(streams))
}

// resume rescues those of some streams whose other servers agree. What fails is tried again in the next round.
func (k *markKeeper) resume(ctx context.Context, streams []meta.ID) {
	ctx, cancel := context.WithTimeout(ctx, streamhost.RescueTimeout)
	defer cancel()
	group := k.exchange.cluster.Meta
	agreed := k.agreedByOthers(ctx, streams)
	if len(agreed) == 0 {
		return
	}
	outcomes, err := group.ResumeWithoutVolumes(ctx, agreed)
	if err != nil {
		k.log.Debug("Failed to resume streams without their volume; retrying", "error", err)
	}
	for _, outcome := range outcomes {
		if a := group.Lookup(outcome.Account, outcome.Stream); a != nil && outcome.Done {
			k.logResumed(a, k.tracker.Get(a.ID))
		}
	}
}

// agreedByOthers returns those of some streams whose other servers all give up their copies. A server that does not
// answer gives up none.
func (k *markKeeper) agreedByOthers(ctx context.Context, streams []meta.ID) []meta.ID {
	cluster := k.exchange.cluster
	held := make(map[string][]meta.ID) // by server
	missing := make(map[meta.ID]int)   // agreements
	for _, id := range streams {
		if a := cluster.Meta.Get(id); a != nil {
			missing[id] = len(a.Holders()) - 1
			for _, server := range a.Holders() {
				held[server] = append(held[server], id)
			}
		}
	}
	delete(held, cluster.Meta.Name())
	for server, asked := range held {
		for _, id := range k.askResumable(ctx, server, asked) {
			missing[id]--
		}
	}
	maps.DeleteFunc(missing, func(_ meta.ID, count int) bool { return count != 0 })
	return slices.Collect(maps.Keys(missing))
}

func (k *markKeeper) askResumable(ctx context.Context, server string, streams []meta.ID) (agreed []meta.ID) {
	ctx, cancel := context.WithTimeout(ctx, marksFetchTimeout)
	defer cancel()
	request, _ := json.Marshal(streams) // IDs never fail to encode
	response, err := k.exchange.cluster.Transport.Call(ctx, server, resumableMethod, request)
	if err == nil {
		err = json.Unmarshal(response, &agreed)
	}
	if err != nil {
		k.log.Debug("A server does not say whether streams may resume", "server", server, "error", err)
		return nil
	}
	return agreed
}
