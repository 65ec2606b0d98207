// Package environment reads the security settings of a member. See ../../secure_clients.py.
package environment

import (
	"crypto/tls"
	"crypto/x509"
	"log"
	"os"
)

var Mechanism, User, Password = os.Getenv("SASL_MECHANISM"), os.Getenv("SASL_USER"), os.Getenv("SASL_PASSWORD")

// TLS is nil for a plaintext listener.
func TLS() *tls.Config {
	if os.Getenv("TLS_CA") == "" {
		return nil
	}
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM(Must(os.ReadFile(os.Getenv("TLS_CA"))))
	if own := os.Getenv("TLS_KEYSTORE"); own != "" {
		config.Certificates = []tls.Certificate{Must(tls.LoadX509KeyPair(own, own))}
	}
	return config
}

func Must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
