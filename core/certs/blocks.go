package certs

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/trellismq/trellis/core/config"
)

// role says which connections a tls block is for.
type role uint8

const (
	clientListener role = iota
	meshMember          // routes and gateways: both ends present a certificate
	leafListener
	leafRemote
)

// clientBlock is the name of the top-level tls block.
const clientBlock = ""

// namedBlock is a tls block with a name that identifies it across reloads.
type namedBlock struct {
	name  string
	block *config.TLS
	role  role
}

// tlsBlocks lists the tls blocks of the options.
func tlsBlocks(o *config.Options) []namedBlock {
	blocks := []namedBlock{{clientBlock, o.Client.TLS, clientListener}}
	add := func(name string, block *config.TLS, r role) {
		if block != nil {
			blocks = append(blocks, namedBlock{name, block, r})
		}
	}
	if c := o.Cluster; c != nil && c.Port != 0 {
		add("cluster", c.TLS, meshMember)
	}
	if g := o.Gateway; g != nil {
		add("gateway", g.TLS, meshMember)
		for i, remote := range g.Remotes {
			add(fmt.Sprintf("remote gateway %d", i+1), remote.TLS, meshMember)
		}
	}
	if w := o.WebSocket; w != nil && w.Port != 0 {
		add("websocket", w.TLS, clientListener)
	}
	if m := o.MQTT; m != nil && m.Port != 0 {
		add("mqtt", m.TLS, clientListener)
	}
	if c := o.Console; c != nil {
		add("console", c.TLS, clientListener)
	}
	if l := o.LeafNodes; l != nil {
		add("leafnodes", l.TLS, leafListener)
		for i, remote := range l.Remotes {
			add(fmt.Sprintf("leaf node remote %d", i+1), remote.TLS, leafRemote)
			if remote.Proxy != nil {
				add(fmt.Sprintf("proxy of leaf node remote %d", i+1), remote.Proxy.TLS, leafRemote)
			}
		}
	}
	return blocks
}

// blockSet holds the generations of all tls blocks of one configuration. A nil set is empty.
type blockSet struct {
	generations map[string]*generation
	cache       *peerCache // shared by the blocks that check peers; nil if none does
}

func (s *blockSet) all() map[string]*generation {
	if s == nil {
		return nil
	}
	return s.generations
}

func (k *Keeper) buildAll(ctx context.Context, o *config.Options) (*blockSet, error) {
	before, next := k.current.Load(), &blockSet{generations: make(map[string]*generation)}
	for _, b := range tlsBlocks(o) {
		if checksPeers(b.block) && next.cache == nil {
			if before != nil && before.cache.serves(o.OCSP.Cache) {
				next.cache = before.cache
			} else {
				next.cache = newPeerCache(o.OCSP.Cache, k.env)
			}
		}
		if err := before.refuseNewDamage(b.block); err != nil {
			return nil, err
		}
		g, err := k.build(ctx, o, b, before.all()[b.name], next.cache)
		switch {
		case err == nil:
			next.generations[b.name] = g
		case b.name == clientBlock:
			return nil, err
		default:
			return nil, fmt.Errorf("tls of %s: %w", b.name, err)
		}
	}
	return next, nil
}

// refuseNewDamage refuses a reload to a block, which may be nil, with a damaged file. The file may be half written, and
// its lost certificates would lock peers out. A start only warns, since the rest of the file may be all that is needed.
// A file that is damaged in s too does not hold up reloads.
func (s *blockSet) refuseNewDamage(block *config.TLS) error {
	if s == nil || block == nil {
		return nil
	}
	for _, file := range block.DamagedFiles {
		if !s.hasDamaged(file) {
			return errors.New(describeDamage(file))
		}
	}
	return nil
}

func (s *blockSet) hasDamaged(file string) bool {
	for _, g := range s.all() {
		if g.block != nil && slices.Contains(g.block.DamagedFiles, file) {
			return true
		}
	}
	return false
}

func describeDamage(file string) string {
	return file + " has an incomplete or malformed PEM block: complete the file, or remove that block"
}

// retire stops the background work that next, which may be nil, does not continue.
func (s *blockSet) retire(next *blockSet) {
	for name, g := range s.all() {
		g.retire(next.all()[name])
	}
	if s != nil && s.cache != nil && (next == nil || next.cache != s.cache) {
		s.cache.stop()
	}
}
