import assert from "node:assert/strict";
import { withoutUrlSecrets } from "../../../lib/base/url_secrets.ts";

Deno.test("Secrets in URLs are hidden, even if they make the URL invalid", () => {
  const cases = {
    'url: "s3://KEY:ab/c+d@bucket/p" is wrong': 'url: "s3://***@bucket/p" is wrong',
    "s3://KEY:12/ab@bucket": "s3://***@bucket",
    "https://me@example.org:p@ss@host/a": "https://***@host/a",
    "https://me@example.org:p/ss@host/a": "https://***@host/a",
    "https://:secret@host and https://TOKEN@other/": "https://***@host and https://***@other/",
    "https://host/keys?p=1&access_token=abc&X-Amz-Signature=d":
      "https://host/keys?p=1&access_token=***&X-Amz-Signature=***",
  };
  for (const [text, shown] of Object.entries(cases)) assert.equal(withoutUrlSecrets(text), shown);
});

Deno.test("URLs without secrets are shown as they are", () => {
  for (
    const text of [
      "file:///data/.ballast@1",
      "file:///D:/a@b",
      "http://host:8081/subjects/a@b",
      "http://[::1]:8081/a@b",
      "s3://bucket/prefix for me@example.org",
      "PLAINTEXT://host:9092,SSL://:9093",
    ]
  ) assert.equal(withoutUrlSecrets(text), text);
});
