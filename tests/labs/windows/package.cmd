@echo off
rem Makes the npm package as the quick start does, installs it into a new project, and tests the command and kaas/testing.
set repository=%CD%
set project=%TEMP%\kaas project
if exist "%project%" rmdir /s /q "%project%"
mkdir "%project%"
deno task npm "%project%" || exit /b 1
cd /d "%project%"
for %%f in (kaas-*.tgz) do set package=%%f
echo {} > package.json
call npm install --no-audit --no-fund %package% kafkajs@2.2.4 || exit /b 1
call npx kaas --version || exit /b 1
copy "%repository%\tests\clients\packaging\testing_cases.cjs" .
node --test testing_cases.cjs || exit /b 1
