// SPDX-License-Identifier: Apache-2.0
// sdk.cjs URL BUCKET: the AWS SDK for JavaScript, for `current`. Prints URLs and a form for a page.
const assert = require("assert");
const { createReadStream } = require("fs");
const { S3, GetObjectCommand, PutObjectCommand } = require("@aws-sdk/client-s3");
const { Upload } = require("@aws-sdk/lib-storage");
const { createPresignedPost } = require("@aws-sdk/s3-presigned-post");
const { getSignedUrl } = require("@aws-sdk/s3-request-presigner");

async function main(endpoint, Bucket) {
  const credentials = {
    accessKeyId: process.env.AWS_ACCESS_KEY_ID,
    secretAccessKey: process.env.AWS_SECRET_ACCESS_KEY,
  };
  const client = new S3({ endpoint, credentials });
  const params = { Bucket, Key: "large", Body: createReadStream("tree/large") };
  const { Location } = await new Upload({ client, params }).done();
  assert.equal(Location, `${endpoint}/${Bucket}/large`);
  await client.copyObject({ Bucket, Key: "copy", CopySource: `${Bucket}/large` });
  await client.deleteObjects({ Bucket, Delete: { Objects: [{ Key: "large" }] } });
  console.log(JSON.stringify({
    put: await getSignedUrl(client, new PutObjectCommand({ Bucket, Key: "page" })),
    get: await getSignedUrl(client, new GetObjectCommand({ Bucket, Key: "page" })),
    form: await createPresignedPost(client, { Bucket, Key: "u/${filename}" }),
  }));
}

main(...process.argv.slice(2));
