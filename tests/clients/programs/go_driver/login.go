package driver

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"os"
	"strings"
	"time"
)

// Login says where and how to authenticate; see tests/support/security/client_logins.ts.
type Login struct {
	Bootstrap, CA, Cert, Key, Mechanism, User, Password, ServerName string
	TLS12                                                           bool
}

// Current is what the command logIn has set.
var Current = Login{Bootstrap: os.Args[1]}

func blocksOf(path string) (blocks [][]byte) {
	text, _ := os.ReadFile(path)
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		blocks = append(blocks, block.Bytes)
	}
	return blocks
}

// TLS returns a configuration that presents the certificate whatever the server asks for, even with a foreign key.
func (login Login) TLS() *tls.Config {
	config := &tls.Config{RootCAs: x509.NewCertPool(), ClientSessionCache: tls.NewLRUClientSessionCache(4)}
	caCerts, _ := os.ReadFile(login.CA)
	config.RootCAs.AppendCertsFromPEM(caCerts)
	config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		if login.Cert == "" {
			return &tls.Certificate{}, nil
		}
		key, err := x509.ParsePKCS8PrivateKey(blocksOf(login.Key)[0])
		return &tls.Certificate{Certificate: blocksOf(login.Cert), PrivateKey: key}, err
	}
	if login.TLS12 {
		config.MaxVersion = tls.VersionTLS12
	}
	return config
}

// Visit sends Metadata to each address in turn, with one session cache. It returns the outcome at the last.
func (login Login) Visit() (outcome Fields) {
	config := login.TLS()
	config.InsecureSkipVerify, config.ServerName = true, login.ServerName
	for _, address := range strings.Split(login.Bootstrap, ",") {
		connection, err := tls.Dial("tcp", address, config)
		if err != nil {
			return Fields{"served": false, "resumed": false}
		}
		connection.SetDeadline(time.Now().Add(time.Minute))
		connection.Write([]byte{0, 0, 0, 14, 0, 3, 0, 1, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0})
		count, _ := connection.Read(make([]byte, 4096))
		outcome = Fields{"served": count > 0, "resumed": connection.ConnectionState().DidResume}
		connection.Close()
	}
	return outcome
}
