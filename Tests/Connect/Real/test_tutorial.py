"""The tutorial with PostgreSQL works as it is written. It has a network of its own, so the usual ports are free."""

import shlex
import sys
from pathlib import Path

import lab

sys.path.append(str(Path(__file__).resolve().parents[2] / "InteropTests"))

import guides

# In the page's namespace we are root, as whom PostgreSQL does not run.
SERVER = """
export PGPASSWORD=tutorial PATH={bin}:$PATH
as_user() {{ unshare --map-user=1 --map-group=1 "$@"; }}
echo $PGPASSWORD >password
as_user initdb -N -D database -U postgres -A scram-sha-256 --pwfile=password
as_user pg_ctl -D database -l database.log -o "-k '' -c wal_level=logical -c fsync=off" -w start
trap 'as_user pg_ctl -D database -m immediate stop' EXIT
"""


class Tutorial(lab.Lab):
    def test_from_postgres_through_sql_to_a_table(self):
        if not guides.can_isolate():
            self.skipTest("unshare cannot create a network namespace here")
        page = (guides.ROOT / "docs/tutorials/postgres-to-table.md").read_text()
        setup = SERVER.format(bin=shlex.quote(str(lab.postgres_programs())))
        guides.follow(page, setup, self.folder() / "tutorial", lab.BIN)
