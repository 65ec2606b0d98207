"""Fails unless the table `orders` has exactly one row for each record of the topic `orders`."""

import json
import os
import sys
from collections import Counter
from pathlib import Path

from database import connect

EXAMPLES_MAX = 5


def main() -> None:
    with Path(os.environ["TRIAL_TOPICS_DIR"], "orders.jsonl").open() as lines:
        orders = [json.loads(json.loads(line)["value"]) for line in lines]
    records = Counter((order["id"], order["number"]) for order in orders)
    with connect() as database:
        rows = Counter(database.execute("SELECT id, number FROM orders ORDER BY number"))
    for problem, difference in [("missing", records - rows), ("surplus", rows - records)]:
        if difference:
            examples = ", ".join(row[0] for row in list(difference)[:EXAMPLES_MAX])
            print(f"{problem} rows: {difference.total()} for {len(orders)} orders, such as {examples}")
    sys.exit(rows != records)


if __name__ == "__main__":
    main()
