package archive

import (
	"fmt"

	"github.com/trellismq/trellis/plugins/migration/natsstore"
)

// consumerState is the acknowledgement state of a consumer.
type consumerState natsstore.ConsumerState

// decode reads an o.dat file.
func (s *consumerState) decode(file []byte) error {
	decoded, err := natsstore.DecodeConsumerState(file)
	if err != nil {
		return fmt.Errorf("%w: o.dat%w", ErrMalformed, err)
	}
	*s = consumerState(*decoded)
	return nil
}
