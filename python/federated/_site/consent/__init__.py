"""A site's consent: the screen, the bounds and the budget, and the changes that need new consent."""
