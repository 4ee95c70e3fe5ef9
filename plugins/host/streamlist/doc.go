// Package streamlist tells a server without JetStream which streams its cluster has, so that its MQTT clients are
// acknowledged only when the stream on their subject has stored the message.
//
// Each JetStream server has a [Publisher], which sends numbered updates in the system account: each change of a
// stream, a heartbeat while its metadata is current, and its whole list on request. It sends nothing unless there is a
// [Subscriber]. That asks for the list when it is new, or has missed a number.
//
// A subscriber keeps the list of each JetStream server to which it has a route, and uses their union. So a server that
// hangs or lags hides no new stream. The lists outlast their routes: while JetStream is unreachable, its streams still
// exist, and their devices have to wait.
package streamlist
