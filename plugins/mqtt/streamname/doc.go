// Package streamname names the streams of MQTT. A server without that module may hold replicas of them.
package streamname
