"""Generates random geospatial commands."""

from differential.replies import in_order, some_error

GEO_KEYS = [b"g0", b"g1", b"g2"]
UNITS = [b"m", b"km", b"FT", b"mi"]
LENGTHS = [b"0", b"1", b"500", b"3000.5", b"100000", b"1e7", b"inf"]
PLACES = [b"p%d" % i for i in range(40)]
# Redis does not validate these commands' radius if the key is missing.
LENIENT = (b"GEORADIUSBYMEMBER", b"GEORADIUSBYMEMBER_RO")


def exactly(reply):
    return reply


class GeoCommands:
    """A mixin that requires _random, _key and _maybe."""

    def _geo_key(self):
        return self._random.choice(GEO_KEYS)

    def _place(self):
        return self._random.choice(PLACES)

    def _point(self):
        """Returns random coordinates, sometimes near the edges of the map."""
        longitude = self._random.choice([self._random.uniform(-180, 180), self._random.uniform(179, 180),
                                         self._random.uniform(-180, -179), self._random.gauss(10, 1)])
        latitude = self._random.choice([self._random.uniform(-85.05, 85.05), self._random.uniform(84, 85.05),
                                        self._random.uniform(-85.05, -84), self._random.gauss(50, 1)])
        return [b"%.9f" % longitude, b"%.9f" % latitude]

    def make_geoadd(self):
        members = [word for _ in range(self._random.randint(1, 5)) for word in (*self._point(), self._place())]
        return [self._case(b"GEOADD"), self._geo_key(), *self._maybe(self._random.choice([b"NX", b"XX"])),
                *self._maybe(b"CH"), *members], exactly

    def make_geo_off_map(self):
        return [b"GEOADD", self._geo_key(), self._random.choice([b"181", b"-180.1", b"inf", b"x", b""]), b"5",
                b"p"], exactly

    def make_geo_read(self):
        key = self._random.choice([self._geo_key(), self._geo_key(), self._key()])
        name = self._random.choice([b"GEOPOS", b"GEOHASH"])
        make = self._place if key in GEO_KEYS else self._field
        return [name, key, *(make() for _ in range(self._random.randint(0, 4)))], exactly

    def make_geodist(self):
        return [b"GEODIST", self._geo_key(), self._place(), self._place(),
                *self._maybe(self._random.choice([*UNITS, b"cm"]))], exactly

    def _center(self):
        return self._random.choice([[b"FROMMEMBER", self._place()], [b"FROMLONLAT", *self._point()]])

    def _shape(self):
        unit = self._random.choice(UNITS)
        length = self._random.choice
        return self._random.choice([[b"BYRADIUS", length(LENGTHS), unit],
                                    [b"BYBOX", length(LENGTHS), length(LENGTHS), unit]])

    def _order(self):
        return [*self._maybe(self._random.choice([b"ASC", b"DESC"])),
                *self._maybe(b"COUNT", self._random.choice([b"1", b"3", b"100", b"0"]), *self._maybe(b"ANY"))]

    def _reply_options(self):
        return [*self._maybe(b"WITHDIST"), *self._maybe(b"WITHCOORD"), *self._maybe(b"WITHHASH")]

    def make_geosearch(self):
        return [b"GEOSEARCH", self._geo_key(), *self._center(), *self._shape(), *self._order(),
                *self._reply_options()], some_error

    def make_geosearch_any(self):
        """Searches sorted sets with arbitrary scores, many of which decode to nearby points."""
        return [b"GEOSEARCH", self._key(), b"FROMLONLAT", *self._point(), *self._shape()], in_order

    def make_geosearchstore(self):
        to_distances = self._maybe(b"STOREDIST")
        return [b"GEOSEARCHSTORE", self._key() if to_distances else self._geo_key(), self._geo_key(),
                *self._center(), *self._shape(), *self._order(), *to_distances], some_error

    def make_georadius(self):
        name, center = self._random.choice([(b"GEORADIUS", self._point()), (b"GEORADIUSBYMEMBER", [self._place()])])
        read_only = self._random.random() < 0.3
        store = [] if read_only else self._maybe(self._random.choice([b"STORE", b"STOREDIST"]), self._key())
        return [name + b"_RO" if read_only else name, self._geo_key(), *center,
                self._random.choice(LENGTHS), self._random.choice(UNITS), *self._order(),
                *(self._reply_options() if self._random.random() < 0.7 or not store else []), *store], some_error
