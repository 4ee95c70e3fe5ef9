package contract

// MQTT routes the copies that MQTT stores of its messages; see package mqttcopy.
type MQTT Core

// MQTT returns that part of the core.
func (c Core) MQTT() MQTT { return MQTT(c) }

// AssignShares returns the header block of a stored copy, with the fields that make one JetStream domain deliver it to
// each shared subscription. The publisher's own domain is preferred.
func (m MQTT) AssignShares(account string, original, block []byte, domain string) []byte {
	return m.dispatcher.AssignShares(account, original, block, domain)
}

// WithholdsExchange reports whether the record of a QoS 2 exchange could reach a stream only through leaf node
// connections that must not carry its original subject. name is a subject of that stream.
func (m MQTT) WithholdsExchange(account, name string, original []byte) bool {
	return m.dispatcher.WithholdsExchange(account, name, original)
}
