// Package directget serves direct gets: reads of stored messages on $JS.API.DIRECT.GET that bypass the API queues and
// return each message as it is, with headers in place of a JSON envelope.
package directget
