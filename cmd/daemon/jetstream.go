package daemon

import (
	"context"
	"fmt"
	"runtime"
	"runtime/debug"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/plugins/jetstream"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/store"
)

// streaming is what serves streams.
type streaming struct {
	engine    *engine.Engine                      // nil while it is off
	jetstream atomic.Pointer[jetstream.JetStream] // likewise
}

// hasStreams reports whether streams are to be served.
func hasStreams(o *config.Options) bool { return o.JetStream != nil && o.JetStream.Enabled }

// startJetStream serves streams as options say.
func (s *server) startJetStream(ctx context.Context, o *config.Options) error {
	began := time.Now()
	s.log.Noticef("Starting JetStream")
	var err error
	s.engine, err = engine.Open(ctx, engine.Options{Stores: shelves{s.stores}, Clock: clock.System(), Log: host.NewLog(s.log)})
	if err != nil {
		return fmt.Errorf("Can't start JetStream: %w", err)
	}
	settings := streamSettings(o)
	js, err := jetstream.Start(jetstream.Options{
		Broker: s.broker, Engine: s.engine, Clock: clock.System(), Log: host.NewLog(s.log), Domain: o.JetStream.Domain, Settings: settings,
		LongReplies: o.Identity.FeatureFlags["js_ack_fc_v2"],
		Store:       s.storeFor, StaticAccounts: !operated(o),
	})
	if err != nil {
		return fmt.Errorf("Can't start JetStream: %w", err)
	}
	s.jetstream.Store(js)
	for name, limits := range streamAccounts(o) {
		js.Enable(name, limits)
	}
	s.enableDocumented(ctx, js)
	s.announceJetStream(o, &settings)
	s.log.Noticef("Took %s to start JetStream", time.Since(began).Round(time.Microsecond))
	go returnMemory()
	return nil
}

// smallHeap is how many bytes of memory are nothing to return after the start.
const smallHeap = 32 << 20

// returnMemory gives the system back what was needed to load the streams only. The runtime would keep it: it expects that the heap
// grows as large again.
func returnMemory() {
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	if m.HeapSys-m.HeapReleased > smallHeap {
		debug.FreeOSMemory()
	}
}

// cipherNames are what the log calls the ciphers.
var cipherNames = map[config.Cipher]string{"": "ChaCha20-Poly1305", config.CipherChaCha: "ChaCha20-Poly1305", config.CipherAES: "AES-GCM"}

// announceJetStream tells how streams are kept.
func (s *server) announceJetStream(o *config.Options, settings *jetstream.Settings) {
	s.log.Noticef("---------------- JETSTREAM ----------------")
	s.log.Noticef("  Strict:          %t", !settings.Lax)
	s.log.Noticef("  Max Memory:      %s", config.FormatSize(settings.MaxMemory))
	s.log.Noticef("  Max Storage:     %s", config.FormatSize(settings.MaxFile))
	s.log.Noticef("  Store Directory: %q", store.Directory(o))
	if o.JetStream.Domain != "" {
		s.log.Noticef("  Domain:          %s", o.JetStream.Domain)
	}
	if o.JetStream.Key != "" {
		s.log.Noticef("  Encryption:      %s", cipherNames[o.JetStream.Cipher])
	}
	s.log.Noticef("  API Level:       %d", api.Level)
	s.log.Noticef("-------------------------------------------")
	if o.JetStream.SyncsSeldom() {
		s.log.Warnf("Streams are forced to disk every %v only: what was acknowledged since may be lost with the power", o.JetStream.Sync.Interval)
	}
}

// stopJetStream ends the serving of streams. What was acknowledged is durable.
func (s *server) stopJetStream(ctx context.Context) {
	if js := s.jetstream.Swap(nil); js != nil {
		s.log.Noticef("Initiating JetStream Shutdown...")
		js.Close()
		s.log.Noticef("JetStream Shutdown")
	}
	if s.engine != nil {
		if err := s.engine.Close(ctx); err != nil {
			s.log.Errorf("Error closing the streams: %v", err)
		}
		s.engine = nil
	}
}
