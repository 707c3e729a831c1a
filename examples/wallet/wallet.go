// Package wallet keeps the credits of wallets in PostgreSQL. See docs/guides/hunt-an-application.md.
package wallet

import "database/sql"

// TopUp credits a wallet. It never retries, but its driver may.
func TopUp(db *sql.DB, wallet string, cents int) error {
	_, err := db.Exec("INSERT INTO credits (wallet, cents) VALUES ($1, $2)", wallet, cents)
	return err
}

// Balance returns the sum of a wallet's credits.
func Balance(db *sql.DB, wallet string) (int, error) {
	var cents int
	err := db.QueryRow("SELECT sum(cents) FROM credits WHERE wallet = $1", wallet).Scan(&cents)
	return cents, err
}
