# SPDX-License-Identifier: Apache-2.0
"""Run these with pytest. Each test gets an empty database."""
import pytest

import lightcone
from orders import Shop

pytest_plugins = ["lightcone.testing"]


@pytest.fixture
def shop(lightcone_db):
    shop = Shop(lightcone_db)
    shop.setup()
    shop.join("Ann", "ann@example.com")
    return shop


def test_an_email_is_unique(shop):
    with pytest.raises(lightcone.Duplicate):
        shop.join("Another Ann", "ann@example.com")


def test_a_retried_request_places_one_order(shop):
    first = shop.place("request 1", "ann@example.com", 250)
    assert shop.place("request 1", "ann@example.com", 250) == first
    assert shop.waiting() == [first]


def test_the_history_has_only_the_customers_orders(shop):
    shop.join("Bob", "bob@example.com")
    for cents, name in enumerate(["ann", "bob", "ann"]):
        shop.place(f"request {cents}", f"{name}@example.com", cents)
    assert [order["cents"] for order in shop.history("ann@example.com")] == [2, 0]


def test_a_redelivered_message_ships_once(shop):
    shop.place("request 1", "ann@example.com", 250)
    with shop.db.consume("shipments") as messages:
        message = next(messages)
        shop.ship(message)
        shop.ship(message)
    assert (shop.waiting(), shop.db.get("revenue")) == ([], b"250")
