package natsconn

// ReadingOriginals returns a network whose connections, in process, get the messages of streams as they are stored.
// Their user must run the deliver transforms itself.
func ReadingOriginals(n Network) Network { return readingOriginals{n} }

type readingOriginals struct{ network Network }

func (n readingOriginals) Connect(name string, h Handler) (Conn, error) {
	h.readsOriginals = true
	return n.network.Connect(name, h)
}
