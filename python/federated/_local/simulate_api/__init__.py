"""A whole federation on one machine: a private coordinator and its Islands."""
