package logging

import (
	"path/filepath"
	"testing"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/test/kit/transcript"
)

// What a line of the protocol costs the goroutine that logs it, while as many
// others log as there are processors.
func BenchmarkTrace(b *testing.B) {
	for name, format := range map[string]string{"text": config.LogText, "json": config.LogJSON} {
		b.Run(name, func(b *testing.B) {
			o := config.Logging{Trace: true, Time: true, Format: format, File: filepath.Join(b.TempDir(), "server.log")}
			l, err := Open(&o, Process{Name: "bench", PID: 1, Stderr: transcript.New()})
			if err != nil {
				b.Fatal(err)
			}
			defer l.Close()
			b.ReportAllocs()
			b.RunParallel(func(pb *testing.PB) {
				for pb.Next() {
					l.Tracef("%s - <<- [PUB %s %d]", "127.0.0.1:4222 - cid:5", "orders.new", 128)
				}
			})
		})
	}
}

// What a line costs that nobody wants.
func BenchmarkQuiet(b *testing.B) {
	l, err := Open(&config.Logging{}, Process{Name: "bench", PID: 1, Stderr: transcript.New()})
	if err != nil {
		b.Fatal(err)
	}
	defer l.Close()
	b.ReportAllocs()
	for b.Loop() {
		l.Tracef("never")
	}
}
