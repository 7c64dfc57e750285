"""Reads folders and tables of images, and decodes their pixels."""
