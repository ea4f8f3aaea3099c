// SPDX-License-Identifier: BSD-2-Clause-Patent

// The administrator's certificates, and the check of a server's. A certificate names a component by its CommonName, never a host.

package control

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"io/fs"
	"net"
	"strings"
	"time"
)

const (
	// The most that the permissions of a certificate and of the key may allow. Administrators share a key by their group.
	certificateMode = 0o664
	keyMode         = 0o440
	expiryWarning   = 30 * 24 * time.Hour

	flawForeign = "another authority than that of `ca_cert` signed it: all components of a system need certificates of the same"
	flawExpired = "it has expired (or the clock is wrong): make new certificates"
)

// certificates are the files of a configuration as they were when they were read and found good.
type certificates struct {
	config      Config
	authorities *x509.CertPool
	own         tls.Certificate
	// When the own certificate and the last of the authorities expire.
	ownEnd, authorityEnd time.Time
}

func loadCertificates(config Config) (*certificates, error) {
	_, authorities, err := readCertificates(config.CACert)
	if err != nil {
		return nil, err
	}
	chainText, chain, err := readCertificates(config.Cert)
	if err != nil {
		return nil, err
	}
	keyText, err := readProtected(config.Key, keyMode)
	if err != nil {
		return nil, err
	}
	c := &certificates{config: config, authorities: x509.NewCertPool(), ownEnd: chain[0].NotAfter}
	for _, authority := range authorities {
		c.authorities.AddCert(authority)
		if authority.NotAfter.After(c.authorityEnd) {
			c.authorityEnd = authority.NotAfter
		}
	}
	if flaw := c.flaw(chain, "admin", x509.ExtKeyUsageClientAuth); flaw != "" {
		return nil, failure(DerBadCert, "%s: %s", config.Cert, flaw)
	}
	if c.own, err = tls.X509KeyPair(chainText, keyText); err != nil {
		return nil, failure(DerBadCert, "%s: it isn't the key of %s (PEM, not encrypted)", config.Key, config.Cert)
	}
	return c, nil
}

// secure is the client's side of TLS on a connection to host.
func (c *certificates) secure(plain net.Conn, host string) *tls.Conn {
	return tls.Client(plain, &tls.Config{
		MinVersion: tls.VersionTLS12,
		NextProtos: []string{"h2"},
		// The standard check compares host names. VerifyConnection takes its place.
		InsecureSkipVerify: true,
		VerifyConnection: func(state tls.ConnectionState) error {
			if flaw := c.flaw(state.PeerCertificates, "server", x509.ExtKeyUsageServerAuth); flaw != "" {
				return failure(DerBadCert, "the certificate of %s is refused: %s", host, flaw)
			}
			return nil
		},
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &c.own, nil },
	})
}

// flaw says why a chain isn't a good one of the component; it is empty for one that is.
func (c *certificates) flaw(chain []*x509.Certificate, component string, use x509.ExtKeyUsage) string {
	options := x509.VerifyOptions{Roots: c.authorities, Intermediates: x509.NewCertPool(), KeyUsages: []x509.ExtKeyUsage{use}}
	for _, intermediate := range chain[1:] {
		options.Intermediates.AddCert(intermediate)
	}
	_, err := chain[0].Verify(options)
	var invalid x509.CertificateInvalidError
	isInvalid := errors.As(err, &invalid)
	switch name := chain[0].Subject.CommonName; {
	case errors.As(err, &x509.UnknownAuthorityError{}):
		return flawForeign
	case time.Now().Before(chain[0].NotBefore):
		return "it isn't valid yet: is the clock right?"
	case isInvalid && invalid.Reason == x509.Expired:
		return flawExpired
	case isInvalid && invalid.Reason == x509.IncompatibleUsage:
		return "it isn't for this use (extendedKeyUsage: clientAuth, and serverAuth too for a server)"
	case err != nil:
		return err.Error()
	case name != component:
		return `its CommonName is "` + name + `"; it needs "` + component + `"`
	}
	return ""
}

// refusal says whose certificate is to blame for a failed handshake, if anybody's.
func (c *certificates) refusal(host string, err error) *Error {
	var own *Error
	var network *net.OpError
	switch {
	case errors.As(err, &own):
		return own
	case errors.As(err, &tls.RecordHeaderError{}):
		return failure(DerBadCert, "%s answers without encryption: set `allow_insecure` alike on both sides", host)
	case errors.As(err, &network) && network.Op == "remote error":
		// Alerts have no exported type before Go 1.21.
		flaw := network.Err.Error()
		if strings.Contains(flaw, "expired") {
			flaw = flawExpired
		} else if strings.Contains(flaw, "unknown certificate authority") {
			flaw = flawForeign
		}
		return failure(DerBadCert, "%s refuses %s: %s", host, c.config.Cert, flaw)
	}
	return failure(DerUnreach, "cannot connect to %s: %v", host, err)
}

// expiring is the health conditions of the files, which no server knows.
func (c *certificates) expiring() []Condition {
	var conditions []Condition
	add := func(file string, end time.Time) {
		severity, age := "warning", time.Since(end.Add(-expiryWarning))
		if age > expiryWarning {
			severity, age = "error", age-expiryWarning
		}
		if age > 0 {
			conditions = append(conditions, Condition{
				Kind:     "certificate",
				Severity: severity,
				Subject:  file,
				Detail:   "it is valid until " + end.UTC().Format(time.RFC3339),
				Remedy:   "`daos_server certs generate NEW_DIRECTORY`, then see \"Renewing certificates\" in the manual",
				AgeMs:    uint64(age.Milliseconds()),
				Ranks:    []uint32{},
			})
		}
	}
	add(c.config.Cert, c.ownEnd)
	add(c.config.CACert, c.authorityEnd)
	return conditions
}

func readCertificates(path string) ([]byte, []*x509.Certificate, error) {
	text, err := readProtected(path, certificateMode)
	if err != nil {
		return nil, nil, err
	}
	var found []*x509.Certificate
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != "CERTIFICATE" {
			continue
		}
		certificate, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, nil, failure(DerBadCert, "%s: %v; copy the file again", path, err)
		}
		found = append(found, certificate)
	}
	if len(found) == 0 {
		return nil, nil, failure(DerBadCert, "%s: there is no certificate in it (PEM)", path)
	}
	return text, found, nil
}

func readProtected(path string, modeMax fs.FileMode) ([]byte, error) {
	content, mode, err := readFile(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		remedy := "make certificates with `daos_server certs generate` and say where they are under `transport_config:`"
		return nil, failure(DerNoCert, "%s isn't there: %s", path, remedy)
	case err != nil:
		return nil, failure(fileCode(err, DerNoCert), "%v; name a file that this user can read", err)
	case mode&^modeMax != 0:
		return nil, failure(DerNoPerm, "%s has permissions %03o, which allow too much; chmod %03o %s", path, mode, mode&modeMax, path)
	}
	return content, nil
}
