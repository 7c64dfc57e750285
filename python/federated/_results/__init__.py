"""A finished model elsewhere: in the forms of other programs, with a card, and answering."""
