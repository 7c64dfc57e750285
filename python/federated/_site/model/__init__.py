"""The model that a site uses: installed, kept current, evaluated, tuned and compared with training alone."""
