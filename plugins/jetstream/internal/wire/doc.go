// Package wire defines the formats that JetStream clients see outside the JSON API: subjects, header names, status
// lines, consumer acks, publish acks and the errors in them. It holds no state.
package wire
