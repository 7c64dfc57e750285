"""fed doctor: describes this machine, and checks that each of its devices trains and answers correctly."""
