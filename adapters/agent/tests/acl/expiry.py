"""Makes certificates expire within a test's lifetime."""

import datetime
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization


def shorten(file: Path, ca_key_file: Path, seconds: float) -> None:
    """Signs the file's first certificate again, so that it expires after `seconds`. Keeps the rest of the file."""
    pem, end = file.read_bytes(), datetime.datetime.now(datetime.UTC) + datetime.timedelta(seconds=seconds)
    ca_key = serialization.load_pem_private_key(ca_key_file.read_bytes(), None)
    old = x509.load_pem_x509_certificate(pem)
    new = x509.CertificateBuilder(old.issuer, old.subject, old.public_key(), 1, extensions=list(old.extensions))
    new = new.not_valid_before(end - datetime.timedelta(days=3)).not_valid_after(end).sign(ca_key, hashes.SHA256())
    file.write_bytes(new.public_bytes(serialization.Encoding.PEM) + pem.split(b"-----END CERTIFICATE-----\n", 1)[1])
