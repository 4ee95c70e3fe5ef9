package userconn

import (
	"slices"
	"strings"
)

// viewOperations begin the operations with which a page fills in what it shows, without being asked to.
var viewOperations = []string{
	"STREAM.INFO.", "STREAM.MSG.GET.", "DIRECT.GET.", "STREAM.TRANSFERS.", "CONSUMER.LIST.", "CONSUMER.UNACKED.",
}

// SkipViews makes those operations fail without a request if isDenied reports true. The server would log a violation
// for each stream in a list, of which the user may read only one. It must precede the first request.
func (c *Conn) SkipViews(isDenied func(operation string) bool) { c.isDenied = isDenied }

// CheckView returns a [*Refusal] for an operation of the JetStream API that is skipped.
func (c *Conn) CheckView(operation string) error {
	isView := slices.ContainsFunc(viewOperations, func(start string) bool { return strings.HasPrefix(operation, start) })
	if isView && c.isDenied(operation) {
		return &Refusal{"permissions violation: the user's rights do not allow " + c.APISubject(operation)}
	}
	return nil
}
