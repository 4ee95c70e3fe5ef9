package frame

import "github.com/trellismq/trellis/sdk/transform"

// The payload of a batch's first item is a list of fields. This is the number of the one that holds the publisher.
const publisherField = 1

// contextSize returns the number of bytes that appendContext appends.
func contextSize(p *transform.Identity) int {
	if p == nil {
		return 0
	}
	size := fieldHead
	for _, text := range [...]string{p.User, p.Account, p.Address, p.ClientID} {
		if text != "" {
			size += fieldHead + len(text)
		}
	}
	for _, tag := range p.Tags {
		size += fieldHead + len(tag)
	}
	if p.ID != 0 {
		size += fieldHead + integerSize
	}
	return size
}

// appendContext appends the payload of a batch's first item.
func appendContext(b []byte, p *transform.Identity) []byte {
	if p == nil {
		return b
	}
	r := fieldCodec{b: b, first: noField}
	r.put(publisherField, contextSize(p)-fieldHead)
	publisher(&r, p)
	return r.b
}

// readContext decodes the payload of a batch's first item.
func readContext(b []byte) (*transform.Identity, error) {
	if len(b) == 0 {
		return nil, nil
	}
	var p *transform.Identity
	r := fieldCodec{reading: true}
	r.begin(b)
	optional(&r, publisherField, &p, publisher)
	return p, r.err
}

func publisher(r *fieldCodec, p *transform.Identity) {
	r.textsFrom(1, &p.User, &p.Account)
	r.texts(3, &p.Tags)
	r.text(4, &p.Address)
	integer(r, 5, &p.ID)
	r.text(6, &p.ClientID)
}
