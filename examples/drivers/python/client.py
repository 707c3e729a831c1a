"""MongoDB through pymongo, which finds the primary by itself."""

import sys

import elenchus
import pymongo

STALE = {"readPreference": "secondary", "readConcernLevel": "local"}
READS = STALE if "--stale-reads" in sys.argv else {"readConcernLevel": "linearizable"}


class Mongo(elenchus.Client):
    survives_info = True

    def __init__(self, node: elenchus.Node) -> None:
        self.driver = pymongo.MongoClient(node.address, replicaSet="elenchus", w="majority", retryWrites=False,
                                          socketTimeoutMS=2000, serverSelectionTimeoutMS=2000, **READS)
        self.keys = self.driver.elenchus.registers

    def close(self) -> None:
        self.driver.close()

    def get(self, key: str) -> str | None:
        return (self.keys.find_one({"_id": key}) or {}).get("value")

    def put(self, key: str, value: str) -> None:
        # An update that changes nothing is not replicated, so a deposed primary could acknowledge it.
        self.keys.update_one({"_id": key}, {"$set": {"value": value}, "$inc": {"writes": 1}}, upsert=True)


elenchus.serve(Mongo)
