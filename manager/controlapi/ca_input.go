package controlapi

import (
	"bytes"
	"encoding/pem"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/internal/sys/cleantext"
)

// normalizeCAInput returns a copy of spec with clean PEM data and URLs. They are cleaned before
// they are stored, so that managers of every version can parse them.
func normalizeCAInput(spec *api.ClusterSpec) *api.ClusterSpec {
	if spec.GetCaConfig() == nil {
		return spec
	}
	spec = proto.CloneOf(spec)
	config := spec.CaConfig
	config.SigningCaCert, config.SigningCaKey = normalizePEM(config.SigningCaCert), normalizePEM(config.SigningCaKey)
	for _, external := range config.ExternalCas {
		external.Url, external.CaCert = cleantext.Normalize(external.Url), normalizePEM(external.CaCert)
	}
	return spec
}

func normalizePEM(data []byte) []byte {
	clean := []byte(cleantext.Normalize(string(data)) + "\n")
	block, rest := pem.Decode(clean)
	switch {
	case block == nil:
		return data // left for validation to reject
	case block.Type == "EC PARAMETERS" && len(bytes.TrimSpace(rest)) > 0:
		return rest // "openssl ecparam -genkey" writes this block before the key
	}
	return clean
}
