package daemon

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/trellismq/trellis/cmd/daemon/logging"
	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/certs"
	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/accounts"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/plugins/store"
	"github.com/trellismq/trellis/plugins/transforms"
	"github.com/trellismq/trellis/sdk/auth"
)

// closeTimeout bounds how long drivers may take to close at the end.
const closeTimeout = 10 * time.Second

// server is a broker with everything that the configuration puts around it.
type server struct {
	build   build
	options *config.Options // in force
	// reread reads the configuration again; nil when it is in no file.
	reread   func() (*config.Options, error)
	log      *logging.Log
	accounts *account.Set
	plugins  *host.Plugins
	auth     *host.Authentication
	keeper   *accounts.Keeper // of the accounts that documents describe
	stores   *store.Stores
	// privateDir replaces the default store directory while another server holds that; usually empty.
	privateDir string
	// transforms of messages on their way.
	transforms *transforms.Transforms
	keys       *broker.Keys   // nil before start
	broker     *broker.Broker // likewise
	// certificates of the server's listeners.
	certificates *certs.Keeper
	monitoring
	administration
	streaming
	profiler *profiler // nil when there is none
	// quit asks whoever runs the server to stop it.
	quit func()
	// program is what the process was started as, without folders.
	program string
	// owners apply options while the server runs, in this order: what changes is told
	// where the log was, accounts are there before users are bound to them, who may be
	// in is known before connections are counted, and the broker asks the log about
	// tracing.
	owners []config.Owner
}

func newServer(o *config.Options, log *logging.Log, registry *host.Registry, program string) *server {
	s := &server{build: currentBuild(), options: o, log: log, accounts: account.NewSet(), program: program, quit: func() {}}
	s.turns, s.leaving = make(chan turn), make(chan struct{})
	s.certificates = s.newCertificates()
	s.plugins = host.NewPlugins(registry, log, CacheDir())
	s.auth = host.NewAuthentication(s.plugins, host.Environment{
		Log:     log,
		Recheck: func(selects func(*auth.Identity) bool) { s.keeper.Recheck(selects) },
		Refresh: func(account string) { s.keeper.Refresh(account) },
		Load:    func(ctx context.Context, account string) error { return s.keeper.Load(ctx, account) },
		Broker:  func() *broker.Broker { return s.broker },
		Server:  described(o),
	})
	s.stores = store.NewStores(s.plugins, clock.System(), host.NewLog(log))
	s.transforms = transforms.NewTransforms(s.plugins, func() *broker.Broker { return s.broker }, time.Now, host.NewLog(log))
	s.keeper = accounts.NewKeeper(s.auth, s.accounts, log)
	s.keeper.Share, s.keeper.Defined = sharing(o), s.documented
	s.owners = []config.Owner{
		herald{s}, accountsOwner{s}, s.auth, documentsOwner{s}, log, s.certificates, streamsEnd{s}, storesOwner{s},
		s.transforms, brokerOwner{s}, streamsOwner{s},
		monitorOwner{s}, pinsOwner{s}, pidFileOwner{s}, portsFileOwner{s}, profilingOwner{s},
	}
	return s
}

// CacheDir is where runtimes keep what they can make again, empty when the process has no such place.
func CacheDir() string {
	dir, err := os.UserCacheDir()
	if err != nil {
		return ""
	}
	return filepath.Join(dir, name)
}

// start brings the server up and logs the steps (process, start sequence). file
// is what the options were read from. After an error the caller stops what has
// been started.
func (s *server) start(ctx context.Context, file string) error {
	s.log.Noticef("Starting %s", name)
	s.log.Noticef("  Version:  %s", s.build.version)
	s.log.Noticef("  Git:      [%s]", s.build.commitText())
	s.log.Debugf("  Go build: %s", runtime.Version())
	if err := s.loadCertificates(ctx); err != nil {
		return err
	}
	if err := s.makeKeys(); err != nil {
		return err
	}
	if err := s.openDrivers(ctx); err != nil {
		return err
	}
	if err := s.openStores(ctx); err != nil {
		return err
	}
	s.loadSystemAccount(ctx)
	if err := s.makeBroker(); err != nil {
		return err
	}
	if err := s.openTransforms(ctx); err != nil {
		return err
	}
	s.announceOperators()
	if err := s.startProfiling(); err != nil {
		return err
	}
	if file != "" {
		s.log.Noticef("Using configuration file: %s (%s)", file, s.options.Digest)
	}
	if s.options.Limits.MaxPayload > largePayload {
		s.log.Warnf("Maximum payloads over 8.00 MB are generally discouraged and could lead to poor performance")
	}
	if err := s.writePIDFile(); err != nil {
		return err
	}
	if system := s.accounts.System(); system != nil && s.options.Account(system.Name()) == nil {
		s.log.Debugf("Created system account: %q", system.Name())
	}
	if err := s.serveClaims(); err != nil {
		return err
	}
	if err := s.startMonitoring(); err != nil {
		return err
	}
	if err := s.startSystem(); err != nil {
		return err
	}
	if err := s.startAdmin(); err != nil {
		return err
	}
	if hasStreams(s.options) {
		if err := s.startJetStream(ctx, s.options); err != nil {
			return err
		}
	}
	if err := s.broker.Start(); err != nil {
		return err
	}
	s.log.Noticef("Listening for client connections on %s", s.address())
	if s.options.Client.ProxyProtocol {
		s.log.Noticef("PROXY protocol enabled for client connections")
	}
	s.announceTLS()
	s.writePortsFile(s.options)
	go s.awaitPlugins()
	s.log.Noticef("Server is ready")
	return nil
}

// makeKeys gives the server its identity and tells it, before any driver opens and
// has something to say.
func (s *server) makeKeys() error {
	keys, err := broker.NewKeys()
	if err != nil {
		return err
	}
	s.keys = keys
	s.log.Noticef("  Name:     %s", cmp.Or(s.options.Identity.Name, keys.ID()))
	s.log.Noticef("  ID:       %s", keys.ID())
	s.announceFlags()
	return nil
}

// announceFlags tells which feature flags are set, and which of them nobody knows.
func (s *server) announceFlags() {
	set := s.options.Identity.FeatureFlags
	if len(set) == 0 {
		return
	}
	var known, unknown []string
	for _, flag := range slices.Sorted(maps.Keys(set)) {
		on, exists := config.KnownFeatureFlags[flag]
		if !exists {
			unknown = append(unknown, flag)
			continue
		}
		how := map[[2]bool]string{{true, true}: "enabled", {false, false}: "disabled", {false, true}: "opt-in", {true, false}: "opt-out"}[[2]bool{on, set[flag]}]
		known = append(known, flag+" ("+how+")")
	}
	s.log.Noticef("  Feature flags:")
	s.log.Noticef("    Configured:    %s", cmp.Or(strings.Join(known, ", "), "none"))
	if len(unknown) > 0 {
		s.log.Noticef("    Unsupported:   %s", strings.Join(unknown, ", "))
	}
}

// largePayload is the size of messages above which an operator is warned.
const largePayload = 8 << 20

func (s *server) makeBroker() error {
	change, err := s.prepareAccounts(s.options)
	if err != nil {
		return err
	}
	change.Commit()
	s.broker, err = broker.New(s.brokerOptions(s.options))
	return err
}

// brokerOptions completes what the configuration says about the broker.
func (s *server) brokerOptions(o *config.Options) broker.Options {
	b := brokerOptions(o)
	b.Accounts, b.Authenticator, b.Logger, b.GitCommit = s.accounts, s.keeper, s.log, s.build.commit
	b.TLS, b.Keys = s.clientTLS(o), s.keys
	return b
}

// openDrivers opens the chain of authenticators.
func (s *server) openDrivers(ctx context.Context) error {
	change, err := s.auth.Prepare(ctx, nil, s.options)
	if err != nil {
		return fmt.Errorf("cannot open the authenticators: %w", err)
	}
	change.Commit()
	return nil
}

// openStores opens what is configured to keep messages.
func (s *server) openStores(ctx context.Context) error {
	change, err := storesOwner{s}.Prepare(ctx, nil, s.options)
	if err != nil {
		return fmt.Errorf("cannot open the storage: %w", err)
	}
	change.Commit()
	return nil
}

// openTransforms opens what is configured to transform messages.
func (s *server) openTransforms(ctx context.Context) error {
	change, err := s.transforms.Prepare(ctx, nil, s.options)
	if err != nil {
		return fmt.Errorf("cannot open the transforms: %w", err)
	}
	change.Commit()
	return nil
}

// address is where clients are awaited: the host as configured, the port in use.
func (s *server) address() string {
	port := int(s.options.Client.Port)
	if tcp, ok := s.broker.Addr().(*net.TCPAddr); ok {
		port = tcp.Port
	}
	return net.JoinHostPort(s.options.Client.Host, strconv.Itoa(port))
}

// stop ends what was started, connections first. The log stays open.
func (s *server) stop() {
	close(s.leaving)
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	s.stopJetStream(ctx)
	s.stopSystem()
	if s.broker != nil {
		s.broker.Shutdown()
	}
	s.stopMonitoring()
	s.stopAdmin()
	s.certificates.Close()
	s.stopProfiling()
	s.removePortsFile(s.options)
	s.keeper.Close()
	cleanUp := s.privateDirCleanup()
	s.stores.Close(ctx)
	cleanUp()
	if err := s.transforms.Close(ctx); err != nil {
		s.log.Errorf("Error closing the transforms: %v", err)
	}
	if err := s.auth.Close(ctx); err != nil {
		s.log.Errorf("Error closing the authenticators: %v", err)
	}
}
