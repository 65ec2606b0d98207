"""Connects to the PostgreSQL server that libpq's variables name (PGHOST, PGUSER). As a program, creates an empty schema for one seed."""

import hashlib
import os

import psycopg
from psycopg import sql

# Seeds that run at once share the server, and each has its own TRIAL_STATE_DIR.
SCHEMA = "seed_" + hashlib.sha256(os.environb[b"TRIAL_STATE_DIR"]).hexdigest()[:16]


def connect() -> psycopg.Connection:
    return psycopg.connect(options=f"-c search_path={SCHEMA}", autocommit=True)


if __name__ == "__main__":
    with connect() as database:
        database.execute(sql.SQL("DROP SCHEMA IF EXISTS {0} CASCADE; CREATE SCHEMA {0}").format(sql.Identifier(SCHEMA)))
