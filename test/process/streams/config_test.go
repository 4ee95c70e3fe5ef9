//go:build integration

package streams

import (
	"fmt"
	"strings"
	"testing"
)

func TestStreamConfiguration(t *testing.T) {
	t.Parallel()
	c := serve(t)
	update := func(c *client, name, settings string) document {
		c.Helper()
		return c.call("STREAM.UPDATE."+name, `{"name":"`+name+`",`+settings+"}")
	}
	t.Run("spec 05 #28 stream defaults", func(t *testing.T) {
		d := c.in(t).create("S1", "")
		want := `{"allow_direct":false,"allow_msg_ttl":false,"allow_rollup_hdrs":false,"compression":"none","consumer_limits":{},"deny_delete":false,` +
			`"deny_purge":false,"discard":"old","duplicate_window":120000000000,"max_age":0,"max_bytes":-1,"max_consumers":-1,"max_msg_size":-1,` +
			`"max_msgs":-1,"max_msgs_per_subject":-1,"metadata":{"_nats.level":"5","_nats.req.level":"0","_nats.ver":"2.15.3"},"mirror_direct":false,` +
			`"name":"S1","num_replicas":1,"retention":"limits","sealed":false,"storage":"file","subjects":["S1"]}`
		d.has("config", want, "did_create", "true", "cluster", "", "domain", "",
			"state", `{"bytes":0,"consumer_count":0,"first_seq":0,"first_ts":"0001-01-01T00:00:00Z","last_seq":0,"last_ts":"0001-01-01T00:00:00Z","messages":0}`)
	})
	t.Run("spec 05 #29 keys that are always or optionally present", func(t *testing.T) {
		d := c.in(t).done("STREAM.INFO.S1", "")
		for _, name := range []string{"retention", "max_consumers", "sealed", "deny_delete", "allow_direct", "consumer_limits", "allow_msg_ttl"} {
			if d.get("config/"+name) == "" {
				t.Errorf("%s is missing", name)
			}
		}
		for _, name := range []string{"description", "no_ack", "placement", "mirror", "sources", "first_seq", "republish", "allow_atomic", "persist_mode"} {
			d.has("config/"+name, "")
		}
	})
	t.Run("spec 05 #30 zero and negative limits mean unlimited", func(t *testing.T) {
		c := c.in(t)
		for i, field := range []string{"max_consumers", "max_msgs", "max_bytes", "max_msgs_per_subject", "max_msg_size"} {
			for _, value := range []string{"0", "-5"} {
				name := fmt.Sprintf("L%d%s", i, strings.Trim(value, "-"))
				c.create(name, `"`+field+`":`+value).has("config/"+field, "-1")
			}
			c.refused("STREAM.CREATE.P", `{"name":"P","pedantic":true,"`+field+`":-5}`, 10157, "pedantic mode: "+field+" must be set to -1")
		}
	})
	t.Run("spec 05 #31 stream name limits", func(t *testing.T) {
		c := c.in(t)
		long := strings.Repeat("n", 255)
		c.create(long, "")
		c.refused("STREAM.CREATE."+long+"n", `{"name":"`+long+`n"}`, 10052, "stream name is too long, maximum allowed is 255")
		c.refused("STREAM.CREATE.a/b", `{"name":"a/b"}`, 10128, "Stream name can not contain path separators")
	})
	t.Run("spec 05 #32 description and metadata limits", func(t *testing.T) {
		c := c.in(t)
		c.refused("STREAM.CREATE.D", `{"name":"D","description":"`+strings.Repeat("x", 4097)+`"}`, 10052, "stream description is too long, maximum allowed is 4096")
		c.refused("STREAM.CREATE.D", `{"name":"D","metadata":{"k":"`+strings.Repeat("x", 128<<10)+`"}}`, 10052, "stream metadata exceeds maximum size of 131072 bytes")
	})
	t.Run("spec 05 #33 max_age has a minimum and caps the window", func(t *testing.T) {
		c := c.in(t)
		c.refused("STREAM.CREATE.AGE", `{"name":"AGE","max_age":1000}`, 10052, "max age needs to be >= 100ms")
		c.create("AGE", `"max_age":100000000`).has("config/duplicate_window", "100000000")
	})
	t.Run("spec 05 #34 duplicate window limits", func(t *testing.T) {
		c.in(t).refused("STREAM.CREATE.W", `{"name":"W","max_age":200000000,"duplicate_window":300000000}`, 10052, "duplicates window can not be larger then max age")
		_, limited := start(t, "jetstream { store_dir: data, limits { duplicate_window: 30s } }")
		limited.refused("STREAM.CREATE.W", `{"name":"W","duplicate_window":60000000000}`, 10052, "duplicates window can not be larger then server limit of 30s")
		limited.create("W", "").has("config/duplicate_window", "30000000000")
	})
	t.Run("spec 05 #35 deny_purge excludes rollups", func(t *testing.T) {
		c.in(t).refused("STREAM.CREATE.R", `{"name":"R","deny_purge":true,"allow_rollup_hdrs":true}`, 10052, "roll-ups require the purge permission")
	})
	t.Run("spec 05 #36 settings that exclude counters", func(t *testing.T) {
		c := c.in(t)
		for settings, text := range map[string]string{
			`"discard":"new"`: "counter stream cannot use discard new", `"allow_msg_ttl":true`: "counter stream cannot use message TTLs",
			`"allow_msg_schedules":true`: "counter stream cannot use message schedules", `"retention":"workqueue"`: "counter stream can only use limits retention",
		} {
			c.refused("STREAM.CREATE.C", `{"name":"C","allow_msg_counter":true,`+settings+"}", 10052, text)
		}
		c.refused("STREAM.CREATE.C", `{"name":"C","allow_msg_counter":true,"mirror":{"name":"X"}}`, 10173, "")
	})
	t.Run("spec 05 #37 delete marker TTL rules", func(t *testing.T) {
		c := c.in(t)
		c.refused("STREAM.CREATE.M", `{"name":"M","subject_delete_marker_ttl":500000000}`, 10052, "subject delete marker TTL must be at least 1 second")
		c.refused("STREAM.CREATE.M", `{"name":"M","subject_delete_marker_ttl":-1}`, 10052, "subject delete marker TTL must not be negative")
		c.create("M", `"subject_delete_marker_ttl":1000000000`).has("config/allow_msg_ttl", "true", "config/allow_rollup_hdrs", "true")
	})
	t.Run("spec 05 #38 sealed and mirror_direct are rejected on create", func(t *testing.T) {
		c := c.in(t)
		c.refused("STREAM.CREATE.X", `{"name":"X","sealed":true}`, 10052, "stream configuration for create can not be sealed")
		c.refused("STREAM.CREATE.X", `{"name":"X","mirror_direct":true}`, 10052, "stream has no mirror but does have mirror direct")
	})
	t.Run("spec 05 #39 replica counts on a single server", func(t *testing.T) {
		c := c.in(t)
		c.refused("STREAM.CREATE.X", `{"name":"X","num_replicas":3}`, 10074, "replicas > 1 not supported in non-clustered mode")
		c.refused("STREAM.CREATE.X", `{"name":"X","num_replicas":6}`, 10052, "maximum replicas is 5")
		c.refused("STREAM.CREATE.X", `{"name":"X","num_replicas":-1}`, 10133, "replicas count cannot be negative")
	})
	t.Run("spec 05 #40 overlapping subjects in one stream are rejected", func(t *testing.T) {
		c := c.in(t)
		c.refused("STREAM.CREATE.X", `{"name":"X","subjects":["a.*","a.b"]}`, 10052, `subject "a.*" overlaps with "a.b"`)
		c.refused("STREAM.CREATE.X", `{"name":"X","subjects":["a","a"]}`, 10052, `subject "a" overlaps with "a"`)
	})
	t.Run("spec 05 #41 system subjects need no_ack", func(t *testing.T) {
		c := c.in(t)
		for _, subject := range []string{">", "*.x", "$JS.API.x", "$SYS.x", "$JSC.x", "$NRG.x"} {
			c.refused("STREAM.CREATE.X", `{"name":"X","subjects":["`+subject+`"]}`, 10052, "")
		}
		for _, subject := range []string{"$JS.EVENT.>", "$SYS.ACCOUNT.>", "$KV.x"} {
			c.create("X", `"subjects":["`+subject+`"]`)
			c.done("STREAM.DELETE.X", "")
		}
	})
	t.Run("spec 05 #42 overlap with another stream is rejected", func(t *testing.T) {
		c := c.in(t)
		c.create("O1", `"subjects":["o.>"]`)
		c.refused("STREAM.CREATE.O2", `{"name":"O2","subjects":["o.a"]}`, 10065, "subjects overlap with an existing stream")
		c.create("O2", "")
		update(c, "O2", `"subjects":["o.*"]`).isError(10065, "subjects overlap with an existing stream")
	})
	t.Run("spec 05 #43 identical create is idempotent", func(t *testing.T) {
		c := c.in(t)
		first := c.create("SAME", `"subjects":["s.a","s.b"],"metadata":{"a":"b"}`)
		again := c.create("SAME", `"subjects":["s.a","s.b"],"metadata":{"a":"b","_nats.ver":"1"}`)
		again.has("did_create", "true", "created", first.get("created"), "config", first.get("config"))
		for _, settings := range []string{`"subjects":["s.b","s.a"],"metadata":{"a":"b"}`, `"subjects":["s.a","s.b"]`} {
			c.refused("STREAM.CREATE.SAME", `{"name":"SAME",`+settings+"}", 10058, "stream name already in use with a different configuration")
		}
	})
	t.Run("spec 05 #44 reserved metadata from clients is ignored", func(t *testing.T) {
		d := c.in(t).create("META", `"metadata":{"_nats.ver":"x","_nats.level":"x","_nats.req.level":"x","_nats.other":"o","mine":"m"}`)
		d.has("config/metadata", `{"_nats.level":"5","_nats.other":"o","_nats.req.level":"0","_nats.ver":"2.15.3","mine":"m"}`)
	})
	t.Run("spec 05 #45 metadata reports the required API level", func(t *testing.T) {
		c := c.in(t)
		c.create("LEVEL1", `"allow_msg_ttl":true`).has("config/metadata/_nats.req.level", "1")
		c.create("LEVEL2", `"persist_mode":"async"`).has("config/metadata/_nats.req.level", "2")
		list := c.done("STREAM.LIST", `{"subject":"LEVEL2"}`).get("streams")
		if !contains(list, `"metadata":{"_nats.req.level":"2"}`) {
			t.Error(list)
		}
	})
	t.Run("spec 05 #46 placement is stored and echoed", func(t *testing.T) {
		c := c.in(t)
		c.create("PL1", `"placement":{"cluster":"c","tags":["t"]}`).has("config/placement", `{"cluster":"c","tags":["t"]}`)
		c.create("PL2", `"placement":{}`).has("config/placement", "")
		c.refused("STREAM.CREATE.PL3", `{"name":"PL3","placement":{"preferred":"n1"}}`, 10052, "preferred server not permitted in placement")
	})
	t.Run("spec 05 #47 async persist mode restrictions", func(t *testing.T) {
		c := c.in(t)
		c.refused("STREAM.CREATE.X", `{"name":"X","persist_mode":"async","storage":"memory"}`, 10052, "async persist mode is only supported on file storage")
		c.refused("STREAM.CREATE.X", `{"name":"X","persist_mode":"async","allow_atomic":true}`, 10052, "async persist mode is not supported with atomic batch publish")
	})
	t.Run("spec 05 #48 immutable settings are rejected on update", func(t *testing.T) {
		c := c.in(t)
		const prefix = "stream configuration update can not "
		for i, test := range []struct{ old, next, text string }{
			{`"storage":"file"`, `"storage":"memory"`, prefix + "change storage type"},
			{`"deny_delete":true`, `"deny_delete":false`, prefix + "cancel deny message deletes"},
			{`"deny_purge":true`, `"deny_purge":false`, prefix + "cancel deny purge"},
			{`"allow_msg_ttl":true`, `"allow_msg_ttl":false`, "message TTL status can not be disabled"},
			{`"persist_mode":"default"`, `"persist_mode":"async"`, prefix + "change persist mode"},
			{`"no_ack":false`, `"allow_msg_counter":true`, prefix + "change message counter setting"},
		} {
			name := fmt.Sprintf("FIX%d", i)
			c.create(name, test.old)
			update(c, name, test.next).isError(10052, test.text)
		}
	})
	t.Run("spec 05 #49 retention changes between limits and interest", func(t *testing.T) {
		c := c.in(t)
		c.create("RET", "")
		update(c, "RET", `"retention":"interest"`).has("config/retention", "interest", "error", "")
		update(c, "RET", `"retention":"limits"`).has("config/retention", "limits", "error", "")
		update(c, "RET", `"retention":"workqueue"`).isError(10052, "stream configuration update can not change retention policy to/from workqueue")
	})
	t.Run("spec 05 #50 sealed stream rejects changes", func(t *testing.T) {
		c := c.in(t)
		c.create("SEAL", `"allow_rollup_hdrs":true,"max_age":3600000000000`)
		c.stored("SEAL", "x")
		update(c, "SEAL", `"sealed":true,"allow_rollup_hdrs":true,"max_age":3600000000000`).has("error", "", "config/sealed", "true", "config/max_age", "0",
			"config/discard", "new", "config/deny_delete", "true", "config/deny_purge", "true", "config/allow_rollup_hdrs", "false")
		const text = "invalid operation on sealed stream"
		c.publish("SEAL", "x").isError(10109, text)
		c.refused("STREAM.PURGE.SEAL", "", 10109, text)
		c.refused("STREAM.MSG.DELETE.SEAL", `{"seq":1}`, 10109, text)
		update(c, "SEAL", `"deny_delete":true,"deny_purge":true`).isError(10052, "stream configuration update can not unseal a sealed stream")
		c.done("STREAM.DELETE.SEAL", "")
	})
	t.Run("spec 05 #52 lowered limits remove messages at once", func(t *testing.T) {
		c := c.in(t)
		c.create("LESS", "")
		for range 5 {
			c.stored("LESS", "x")
		}
		update(c, "LESS", `"max_msgs":2`).has("state/messages", "2", "state/first_seq", "4")
	})
	t.Run("lower limits take nothing from a stream that discards new messages", func(t *testing.T) {
		c := c.in(t)
		c.create("BUCKET", `"discard":"new"`)
		for range 5 {
			c.stored("BUCKET", "x")
		}
		update(c, "BUCKET", `"discard":"new","max_msgs":2,"max_bytes":100`).has("state/messages", "5")
		update(c, "BUCKET", `"discard":"old","max_msgs":2`).has("state/messages", "2")
	})
	t.Run("spec 05 #54 update of an unknown stream fails", func(t *testing.T) {
		update(c.in(t), "NOPE", `"max_msgs":2`).isError(10059, "stream not found")
	})
	t.Run("spec 05 #55 switch to interest empties an unread stream", func(t *testing.T) {
		c := c.in(t)
		c.create("TURN", "")
		c.stored("TURN", "x")
		c.stored("TURN", "x")
		update(c, "TURN", `"retention":"interest"`).has("state/messages", "0", "state/first_seq", "3", "state/last_seq", "2")
	})
}
