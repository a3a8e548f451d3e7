package state

import (
	"maps"
	"testing"
)

// Release 0.14.0 was the first to store what the tests in this file read.

func TestStoredFormatOfLimits(t *testing.T) {
	t.Parallel()
	const stored = `{"cpuset":"0-1","cpu_shares":512,"cpu_quota":5000,"cpu_period":10000,"memswap_limit":-1,"blkio_config":{"weight":300,` +
		`"weight_device":[{"path":"/dev/a","weight":20}],"device_read_bps":[{"path":"/dev/b","rate":1}],"device_read_iops":[{"path":"/dev/c","rate":2}],` +
		`"device_write_bps":[{"path":"/dev/d","rate":3}],"device_write_iops":[{"path":"/dev/e","rate":4}]}}`
	want := map[string]string{
		"cpuset": "0-1", "cpu_shares": "512", "cpu_quota": "5000", "cpu_period": "10000", "memswap_limit": "-1",
		"blkio_config.weight": "300", "blkio_config.weight_device": "[/dev/a:20]",
		"blkio_config.device_read_bps": "[/dev/b:1]", "blkio_config.device_read_iops": "[/dev/c:2]",
		"blkio_config.device_write_bps": "[/dev/d:3]", "blkio_config.device_write_iops": "[/dev/e:4]",
	}
	limits := LimitsOf(specWithContainerLabel("skep.limits", stored))
	if got := limits.ByComposeKey(); !maps.Equal(got, want) || limits.String() != stored {
		t.Errorf("got %v, stored as %s", got, limits)
	}
	for key := range want {
		limits.Remove(key)
	}
	if limits.String() != "" {
		t.Errorf("after removing every key: got %s", limits)
	}
}

func TestStoredFormatOfContainerOptions(t *testing.T) {
	t.Parallel()
	const stored = `{"umask":63,"domainname":"example.test","storage_opt":{"size":"1G"},"oom_kill_disable":true,"device_limits":true}`
	want := map[string]string{
		"umask": "0077", "domainname": "example.test", "storage_opt": "[size=1G]", "oom_kill_disable": "true", "blkio_config": "host setting",
	}
	settings := HostSettingsOf(specWithContainerLabel("skep.host-settings", stored))
	if got := settings.ByComposeKey(); !maps.Equal(got, want) || settings.String() != stored {
		t.Errorf("got %v, stored as %s", got, settings)
	}
}
