package certs

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"reflect"
	"slices"
	"time"

	"github.com/trellismq/trellis/core/config"
)

// generation is the state built from one tls block of one configuration. Without TLS it is empty. It is immutable,
// except for the staples' responses and the cache's contents.
type generation struct {
	block        *config.TLS
	role         role
	certificates []tls.Certificate
	authorities  *x509.CertPool // that sign clients' certificates; nil for those of the system
	stapling     config.Stapling
	storeDir     string

	client     *tls.Config
	monitoring *tls.Config
	staples    []*staple  // of those certificates that are stapled
	cache      *peerCache // nil without a check of peers
}

var errPeerWithoutVerify = errors.New(
	"OCSP peer verification for client connections requires TLS verify (mTLS) to be enabled")

// build makes a generation of one tls block. It reuses what has not changed: the configurations, so that sessions can
// be resumed, and the staples. before is the block's previous generation, or nil.
func (k *Keeper) build(ctx context.Context, o *config.Options, b namedBlock, before *generation, cache *peerCache) (
	*generation, error,
) {
	g := &generation{block: b.block, role: b.role, stapling: o.OCSP.Stapling, storeDir: storeDir(o)}
	if g.block == nil {
		return g, nil
	}
	g.certificates, g.authorities = g.block.Certificates, g.block.CAs
	if g.block.Store.Name != "" {
		if err := g.loadStored(); err != nil {
			return nil, err
		}
	}
	if before == nil {
		before = new(generation)
	}
	peers, err := k.peerCheck(g, cache)
	if err != nil {
		return nil, err
	}
	if before.equal(g) {
		g.client = before.client
		g.monitoring = before.monitoring
		g.staples = before.staples
		return g, nil
	}
	own, err := k.ownCertificates(ctx, g, before)
	if err != nil {
		return nil, err
	}
	if g.role != clientListener {
		g.client = k.serverConfig(g, own, peers)
		return g, nil
	}
	g.client = clientConfig(g.block, own, g.authorities, peers)
	g.monitoring = monitoringConfig(g.client, peers)
	return g, nil
}

// peerCheck sets the generation's cache and returns the OCSP check of peers, or nil if that is disabled.
func (k *Keeper) peerCheck(g *generation, cache *peerCache) (*peerCheck, error) {
	if !checksPeers(g.block) {
		return nil, nil
	}
	if !g.block.Verify && (g.role == clientListener || g.role == leafListener) {
		return nil, errPeerWithoutVerify
	}
	g.cache = cache
	return &peerCheck{
		settings: *g.block.OCSPPeer, cache: cache, ocspClient: k.ocspClient, log: k.env.Log, report: k.env.Report,
	}, nil
}

func checksPeers(block *config.TLS) bool {
	return block != nil && block.OCSPPeer != nil && block.OCSPPeer.Verify
}

// ownCertificates returns the generation's certificates with their staples.
func (k *Keeper) ownCertificates(ctx context.Context, g, before *generation) ([]ownCertificate, error) {
	staples, err := k.staple(ctx, g, before)
	if err != nil {
		return nil, err
	}
	own := make([]ownCertificate, len(g.certificates))
	for i, c := range g.certificates {
		own[i] = ownCertificate{Certificate: c, staple: staples[i]}
		if staples[i] != nil {
			g.staples = append(g.staples, staples[i])
		}
	}
	return own, nil
}

// loadStored takes the certificate, and authorities if some are named, from a
// store of the operating system.
func (g *generation) loadStored() error {
	certificate, authorities, err := loadStored(&g.block.Store)
	if err != nil {
		return err
	}
	g.certificates = []tls.Certificate{certificate}
	if authorities != nil {
		g.authorities = authorities
	}
	return nil
}

// storeDir is the directory for the server's data, empty for none.
func storeDir(o *config.Options) string {
	if o.JetStream != nil && o.JetStream.StoreDir != "" {
		return o.JetStream.StoreDir
	}
	return o.StoreDir
}

// equal reports whether two generations have the same options, certificates and authorities. Files can change while the
// options stay the same.
func (g *generation) equal(other *generation) bool {
	if g.block == nil || other.block == nil {
		return g.block == other.block
	}
	a, b := *g.block, *other.block
	if g.cache != other.cache || g.storeDir != other.storeDir || !reflect.DeepEqual(g.stapling, other.stapling) {
		return false
	}
	if !slices.EqualFunc(g.certificates, other.certificates, equalCertificates) ||
		!g.authorities.Equal(other.authorities) {
		return false
	}
	a.Certificates = nil
	a.CAs = nil
	b.Certificates = nil
	b.CAs = nil
	return reflect.DeepEqual(a, b)
}

func equalCertificates(a, b tls.Certificate) bool {
	return slices.EqualFunc(a.Certificate, b.Certificate, slices.Equal[[]byte])
}

// serve starts renewing the staples that the previous generation did not have.
func (g *generation) serve(before *generation) {
	for _, s := range g.staples {
		if before == nil || !slices.Contains(before.staples, s) {
			s.start()
		}
	}
}

// retire stops renewing the staples that next, which may be nil, does not have.
func (g *generation) retire(next *generation) {
	for _, s := range g.staples {
		if next == nil || !slices.Contains(next.staples, s) {
			s.stop()
		}
	}
}

// warn logs valid settings that reject every client, and damaged files.
func (g *generation) warn(log Logger, now time.Time) {
	if g.block == nil {
		return
	}
	for _, file := range g.block.DamagedFiles {
		log.Warnf("%s", describeDamage(file))
	}
	for i, c := range g.certificates {
		switch file := certificateFile(g.block, i); {
		case now.After(c.Leaf.NotAfter):
			log.Warnf("Certificate at '%s' expired on %s, clients will not accept it",
				file, c.Leaf.NotAfter.Format(time.RFC3339))
		case now.Before(c.Leaf.NotBefore):
			log.Warnf("Certificate at '%s' is not valid before %s, clients will not accept it",
				file, c.Leaf.NotBefore.Format(time.RFC3339))
		}
	}
	requestsCertificate := g.block.Verify || g.block.VerifyOptional
	if len(g.block.PinnedCerts) > 0 && !requestsCertificate && (g.role == clientListener || g.role == leafListener) {
		log.Warnf("pinned_certs without verify rejects all clients, because no certificate is requested")
	}
}
