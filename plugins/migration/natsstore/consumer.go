package natsstore

import (
	"errors"
	"fmt"
	"path/filepath"
	"time"
)

// Consumer is a stored consumer.
type Consumer struct {
	Name   string
	Config []byte         // JSON, with the additional fields Created and Name
	State  *ConsumerState // nil if none was stored, or if it is damaged
	// StateLost is set if the state is damaged.
	StateLost bool
}

// ConsumerState is a consumer's acknowledgement state. Its JSON form is that of stream backups.
type ConsumerState struct {
	Delivered Position `json:"delivered"`
	Floor     Position `json:"ack_floor"`
	// The maps are keyed by stream sequence. Redelivered counts the deliveries after the first.
	Pending     map[uint64]Delivery `json:"pending,omitempty"`
	Redelivered map[uint64]uint64   `json:"redelivered,omitempty"`
}

// Position is a pair of sequences.
type Position struct {
	Consumer uint64 `json:"consumer_seq"`
	Stream   uint64 `json:"stream_seq"`
}

// Delivery is an unacknowledged delivery.
type Delivery struct {
	Sequence  uint64 // consumer sequence; 0 in the first version of the format
	Timestamp int64  // Unix nanoseconds, in whole seconds
}

const consumerMagic = 22

// DecodeConsumerState decodes an o.dat file. An empty file is the state before the first delivery. An error is a
// *Damage without a file name.
func DecodeConsumerState(file []byte) (*ConsumerState, error) {
	s := new(ConsumerState)
	if len(file) == 0 {
		return s, nil
	}
	d := decoder{data: file}
	magic, version := d.fixed(1), d.fixed(1)
	if magic != consumerMagic || version < 1 || version > 2 {
		return nil, damaged("", 0, "it is not the state of a consumer")
	}
	s.Floor = Position{Consumer: d.uvarint(), Stream: d.uvarint()}
	s.Delivered = Position{Consumer: d.uvarint(), Stream: d.uvarint()}
	if version == 1 { // it stores the next delivery, relative to the floor
		s.Delivered.Consumer += max(s.Floor.Consumer, 1) - 1
		s.Delivered.Stream += max(s.Floor.Stream, 1) - 1
	}
	if n := d.uvarint(); n > 0 {
		s.decodePending(&d, n, version)
	}
	if n := d.uvarint(); n > 0 {
		s.Redelivered = make(map[uint64]uint64)
		for ; n > 0 && !d.failed; n-- {
			seq := s.Floor.Stream + d.uvarint()
			s.Redelivered[seq] = d.uvarint()
		}
	}
	if d.failed || int64(s.Delivered.Stream|s.Floor.Stream) < 0 {
		return nil, damaged("", d.at, "the consumer's state is truncated or malformed")
	}
	return s, nil
}

func (s *ConsumerState) decodePending(d *decoder, n, version uint64) {
	s.Pending = make(map[uint64]Delivery)
	base := d.varint() // Unix seconds
	for ; n > 0 && !d.failed; n-- {
		seq := s.Floor.Stream + d.uvarint()
		var p Delivery
		if version == 1 {
			p.Timestamp = base + d.varint()
		} else {
			p.Sequence = s.Floor.Consumer + d.uvarint()
			p.Timestamp = base - d.varint()
		}
		p.Timestamp *= int64(time.Second)
		s.Pending[seq] = p
	}
}

func (s *Stream) readConsumers() error {
	names, err := folders(filepath.Join(s.Dir, consumersDir))
	if err != nil {
		return err
	}
	for _, name := range names {
		earlier := len(s.Damage)
		if err := s.report(s.readConsumer(name)); err != nil {
			return fmt.Errorf("consumer %q: %w", name, err)
		}
		for _, d := range s.Damage[earlier:] {
			d.Consumer = name
		}
	}
	return nil
}

func (s *Stream) readConsumer(name string) error {
	dir := filepath.Join(s.Dir, consumersDir, name)
	path := filepath.Join(dir, stateFile)
	file, hasState, stateErr := readOptional(path, maxStateSize)
	if stateErr != nil && !errors.As(stateErr, new(*Damage)) {
		return stateErr
	}
	config, key, err := s.readConfig(dir, s.Name+"."+name, s.Name+"/"+name)
	if errors.Is(err, ErrWrongKey) && s.key != nil { // the stream's own key file was readable
		return damaged(filepath.Join(dir, configKeyFile), 0, "%v", ErrWrongKey)
	}
	if errors.Is(err, errNoConfig) && !hasState {
		s.warn("%s is left out: nats-server had not finished creating or deleting the consumer", dir)
		return nil
	}
	if err != nil {
		return err
	}
	c := &Consumer{Name: name, Config: config}
	s.Consumers = append(s.Consumers, c)
	if !hasState {
		return nil
	}
	if stateErr != nil {
		c.StateLost = true
		return stateErr
	}
	if len(file) > 0 {
		var ok bool
		if file, ok = key.open(file); !ok {
			c.StateLost = true
			return damaged(path, 0, "the consumer's state cannot be decrypted")
		}
	}
	var d *Damage
	if c.State, err = DecodeConsumerState(file); errors.As(err, &d) {
		c.StateLost, d.File = true, path
	}
	return err
}
