package option

import "fmt"

// guarded runs a driver's own checking code on a node of this block. A panic becomes an error of that node, so that it
// fails a reload and does not end the server. The code for the options of a whole file is the server's, and may panic.
func (s *scope) guarded(n *Node, settings *Settings, check func()) {
	if s.isOfFile() {
		check()
		return
	}
	err := settings.recovering(func() error {
		check()
		return nil
	})
	if err != nil {
		n.Errorf("%q: %v", n.Key, err)
	}
}

// recovering runs a check of the settings, and returns its panic as an error without their secrets.
func (s *Settings) recovering(check func() error) (err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("the driver's check has panicked, which is a bug in the driver: %s",
				s.Redactor().Replace(fmt.Sprint(r)))
		}
	}()
	return check()
}
